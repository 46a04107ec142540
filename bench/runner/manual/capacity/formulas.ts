// The formulas of docs/operations/capacity.md. The page states each, and each of these assumptions.

import type { Constants } from "./constants.js";

const LIFE_SECONDS = 3_600;
const VALIDATIONS_PER_LIFE = 12;
const REVOKED_SHARE = 0.25;
const MESSAGES_PER_SECOND = 4;
const UTILISATION = 0.6;
/** The time for which a request's record is kept, and by default that of an ended session. */
const KEPT_SECONDS = 600;
/** The default of `audit_events`, in 16 partitions, for changes and for expiries. */
const AUDIT_ENTRIES = 20_000 * 16 * 2;

/** The default bound L. */
export const BOUND_SECONDS = 3;

/** Redis's memory for so many live sessions, in bytes. */
export function redisBytes(
  c: Constants,
  sessions: number,
): Record<"live" | "passing" | "audit", number> {
  return {
    live: sessions * c.session,
    passing: (sessions / LIFE_SECONDS) * KEPT_SECONDS * (c.session + c.request),
    audit: AUDIT_ENTRIES * c.audit,
  };
}

/** The calls and Syncs a second of a deployment, and what it needs for them. */
export function sizeDeployment(
  c: Constants,
  { sessions, services }: { readonly sessions: number; readonly services: number },
): Record<"calls" | "syncs" | "cores" | "replicas" | "redisCores", number> {
  const logins = sessions / LIFE_SECONDS;
  const validations = logins * VALIDATIONS_PER_LIFE;
  const revocations = logins * REVOKED_SHARE;
  const syncs = (3 * services) / BOUND_SECONDS;
  const messages = services * Math.min(revocations, MESSAGES_PER_SECOND);
  const callsUs = validations * c.miss + logins * c.create + revocations * c.revoke;
  const cores = (callsUs + syncs * c.sync + messages * c.message) / 1e6;
  const replicas = Math.ceil(cores / (UTILISATION * (1 - c.pulls))) + 1;
  const redisUs =
    validations * c.redisValidate + logins * c.redisCreate + revocations * c.redisRevoke;
  const redisCores = redisUs / 1e6 + replicas * c.redisPulls;
  return { calls: validations + logins + revocations, syncs, cores, replicas, redisCores };
}
