import type { Clock } from "../../../base/clock.js";
import { createPlainClient, parseRedisUrl, type RedisCredentials } from "../link/connection.js";
import { DatabaseError } from "../link/database.js";
import { meaningOf } from "../link/failure-reason.js";
import { createKeySpace } from "../link/keys.js";
import { replyCode } from "../link/redis-error.js";
import type { ScriptClient } from "../link/scripts.js";
import { inspectPermissions } from "./access.js";
import { inspectAuditTrail } from "./audit-trail.js";
import { type Finding, refuse } from "./finding.js";
import { inspectNodes } from "./inspect-nodes.js";
import { inspectTimesToLive } from "./memory.js";
import { inspectSchema } from "./schema.js";
import { inspectTimeAhead } from "./time-ahead.js";

/*
 * Checks whether a Redis is safe for storing sessions (S-36 to S-38), without changing its data. A
 * setting that the user may not read produces a warning, because it cannot be assumed to be
 * correct.
 */

/** The Redis to inspect, and the namespace of Coatcheck's data in it. */
interface InspectOptions {
  readonly url: string;
  readonly namespace: string;
  readonly clock: Clock;
  readonly credentials?: (() => RedisCredentials) | undefined;
  /** True if the authority writes no audit trail, and needs no permissions for it. */
  readonly noAudit?: boolean | undefined;
}

/** Redis is unreachable or rejected the login. The message contains no part of the URL. */
export class InspectionError extends Error {
  override readonly name = "InspectionError";
}

/** The time that one request of the doctor may take, in ms. */
export const INSPECTION_TIMEOUT_MS = 5_000;

/** Inspects a Redis and returns the findings. The checks of settings run once per primary. */
export async function inspectRedis(options: InspectOptions): Promise<readonly Finding[]> {
  const { url, credentials } = options;
  const target = parseRedisUrl(url);
  const client = createPlainClient(target, {
    name: "doctor",
    commandTimeoutMs: INSPECTION_TIMEOUT_MS,
    credentials,
  });
  // The driver reports the cause of a failed connection only through its error event.
  let trouble: string | undefined;
  let refusal: Finding | undefined;
  client.on("error", (error: unknown) => {
    trouble = codeOf(error) ?? trouble;
    if (error instanceof DatabaseError) refusal = refuse("database", error.message);
  });
  try {
    await client.connect();
    return await inspectAll(client, { ...options, user: target.username });
  } catch (error) {
    if (refusal !== undefined) return [refusal];
    const code = codeOf(error) ?? trouble;
    const { otherPasswords: [password, ...otherPasswords] = [], ...rest } = credentials?.() ?? {};
    if (code !== "WRONGPASS" || password === undefined) throw new InspectionError(reasonOf(code));
    client.disconnect();
    const next = { ...rest, password, otherPasswords };
    return await inspectRedis({ ...options, credentials: () => next });
  } finally {
    client.disconnect();
  }
}

async function inspectAll(
  client: ScriptClient,
  { namespace, clock, user, noAudit }: InspectOptions & { readonly user: string | undefined },
): Promise<readonly Finding[]> {
  const keys = createKeySpace(namespace);
  const findings: Finding[] = [];
  try {
    findings.push(...(await inspectNodes(client, clock)).findings);
    findings.push(await inspectSchema(client, keys));
    findings.push(await inspectTimeAhead(client, keys));
    findings.push(await inspectTimesToLive(client, namespace));
    findings.push(await inspectAuditTrail(client, { keys, clock }));
  } catch (error) {
    if (replyCode(error) !== "NOPERM") throw error;
    findings.push(
      refuse(
        "incomplete",
        "the remaining checks were skipped because the Redis user lacks a permission. Grant " +
          "it, and run the doctor again",
      ),
    );
  }
  return [...findings, await inspectPermissions({ client, keys, user, noAudit })];
}

/**
 * Returns only the code of an error, because a driver error contains host names and command
 * arguments.
 */
function codeOf(error: unknown): string | undefined {
  if (!(error instanceof Error)) return undefined;
  const nested: unknown = Reflect.get(error, "lastNodeError");
  const code: unknown = Reflect.get(error, "code");
  const answered = /^[A-Z]{4,}/.exec(error.message)?.[0];
  return answered ?? (typeof code === "string" ? `(${code})` : codeOf(nested));
}

function reasonOf(code = ""): string {
  if (code === "") {
    return "Cannot reach Redis: the connection failed or timed out. Check that Redis is running at COATCHECK_REDIS_URL";
  }
  return code.startsWith("(")
    ? `Cannot reach Redis ${code}: ${meaningOf(code.slice(1, -1))}`
    : `Cannot inspect Redis (${code}): ${meaningOf(code)}`;
}
