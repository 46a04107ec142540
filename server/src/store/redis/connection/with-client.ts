import type { ScriptClient } from "../scripts/script-loader.ts";
import { connectOnce, UnreachablePrimaryError } from "./connect-once.ts";
import { createPlainClient } from "./create-client.ts";
import { DatabaseError } from "./database.ts";
import { explainFailure, explainReason, failureReason } from "./failure-reason.ts";
import type { RedisCredentials } from "./login.ts";
import { refusedCommand, replyCode } from "./redis-error.ts";
import type { RedisTarget } from "./redis-url.ts";

/** Redis is unreachable or replied with an error. The message contains no part of the URL. */
export class InspectionError extends Error {
  override readonly name = "InspectionError";
}

/** The reason codes for a Sentinel's error reply to a request. */
const SENTINEL_REPLY = /^SENTINEL_(?!TLS|MAXCLIENTS)|^(?:NOT|REFUSED_BY)_SENTINEL$/;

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
    await connectOnce(client);
    return await work(client);
  } catch (error) {
    if (error instanceof UnreachablePrimaryError) {
      throw new InspectionError(`${error.message}: ${explainReason(error.code)}`);
    }
    throw error instanceof DatabaseError ? error : new InspectionError(describeFailure(error));
  } finally {
    client.disconnect();
  }
}

/** Omits the driver's message, because it contains host names and command arguments. */
function describeFailure(error: unknown): string {
  const reason = failureReason(error);
  const isReply =
    (replyCode(error) ?? refusedCommand(error)) !== undefined || SENTINEL_REPLY.test(reason);
  if (!isReply && ["CLOSED", "TIMEOUT", "UNKNOWN"].includes(reason)) {
    return "Cannot reach Redis: the connection failed or timed out. Check that Redis is running at COATCHECK_REDIS_URL";
  }
  return `Cannot ${isReply ? "inspect" : "reach"} Redis (${reason}): ${explainFailure(error)}`;
}
