// The formulas of docs/operations/capacity.md. The page states each, and each of these assumptions.

import type { Constants } from "./constants.js";

const SESSION_SECONDS = 3_600;
const VALIDATIONS_PER_SESSION = 12;
const REVOKED_SHARE = 0.25;
const MESSAGES_PER_SECOND = 4;
const UTILISATION = 0.6;
/** The retention of an idempotency record, and by default of an ended session. */
const RETENTION_SECONDS = 600;
/** The share of `maxmemory` for sessions: history keeps 6 %, and the alert fires at 78 %. */
const SESSIONS_SHARE = 0.7;

/** The default bound L. */
export const BOUND_SECONDS = 3;

export function redisBytes(
  c: Constants,
  sessions: number,
): Record<"live" | "temporary" | "maxmemory", number> {
  const live = sessions * c.session;
  const temporary = (sessions / SESSION_SECONDS) * RETENTION_SECONDS * (c.session + c.request);
  return { live, temporary, maxmemory: (live + temporary) / SESSIONS_SHARE };
}

/** Returns a deployment's calls and Syncs per second, and the resources that they need. */
export function sizeDeployment(
  c: Constants,
  { sessions, services }: { readonly sessions: number; readonly services: number },
): Record<"calls" | "syncs" | "cores" | "instances" | "redisCores", number> {
  const logins = sessions / SESSION_SECONDS;
  const validations = logins * VALIDATIONS_PER_SESSION;
  const revocations = logins * REVOKED_SHARE;
  const syncs = (3 * services) / BOUND_SECONDS;
  const messages = services * Math.min(revocations, MESSAGES_PER_SECOND);
  const callsUs = validations * c.miss + logins * c.create + revocations * c.revoke;
  const cores = (callsUs + syncs * c.sync + messages * c.message) / 1e6;
  const instances = Math.ceil(cores / (UTILISATION * (1 - c.pulls))) + 1;
  const redisUs =
    validations * c.redisValidate + logins * c.redisCreate + revocations * c.redisRevoke;
  const redisCores = redisUs / 1e6 + instances * c.redisPulls;
  return { calls: validations + logins + revocations, syncs, cores, instances, redisCores };
}
