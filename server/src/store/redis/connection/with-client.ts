import type { ScriptClient } from "../scripts/script-loader.js";
import { connectOnce, UnreachablePrimaryError } from "./connect-once.js";
import { createPlainClient } from "./create-client.js";
import { DatabaseError } from "./database.js";
import { explainReason } from "./failure-reason.js";
import type { RedisCredentials } from "./login.js";
import type { RedisTarget } from "./redis-url.js";

/** Redis is unreachable or rejected the login. The message contains no part of the URL. */
export class InspectionError extends Error {
  override readonly name = "InspectionError";
}

/** The time that one request of the doctor may take, in ms. */
export const INSPECTION_TIMEOUT_MS = 5_000;

/**
 * Connects once, runs `work` and disconnects. Rejects with a `DatabaseError` or an
 * `InspectionError`.
 */
export async function withClient<Result>(
  target: RedisTarget,
  credentials: (() => RedisCredentials) | undefined,
  work: (client: ScriptClient) => Promise<Result>,
): Promise<Result> {
  const client = createPlainClient(target, {
    name: "doctor",
    commandTimeoutMs: INSPECTION_TIMEOUT_MS,
    credentials,
  });
  try {
    await connectOnce(client, credentials?.());
    return await work(client);
  } catch (error) {
    if (error instanceof UnreachablePrimaryError) {
      throw new InspectionError(`${error.message}: ${explainReason(error.code)}`);
    }
    throw error instanceof DatabaseError ? error : new InspectionError(reasonOf(codeOf(error)));
  } finally {
    client.disconnect();
  }
}

/**
 * Returns only the code of an error, because a driver error contains host names and command
 * arguments.
 */
function codeOf(error: unknown): string | undefined {
  if (!(error instanceof Error)) return undefined;
  const nested: unknown = Reflect.get(error, "lastNodeError");
  const code: unknown = Reflect.get(error, "code");
  const redisCode = /^[A-Z]{4,}/.exec(error.message)?.[0];
  return redisCode ?? (typeof code === "string" ? `(${code})` : codeOf(nested));
}

function reasonOf(code = ""): string {
  if (code === "") {
    return "Cannot reach Redis: the connection failed or timed out. Check that Redis is running at COATCHECK_REDIS_URL";
  }
  return code.startsWith("(")
    ? `Cannot reach Redis ${code}: ${explainReason(code.slice(1, -1))}`
    : `Cannot inspect Redis (${code}): ${explainReason(code)}`;
}
