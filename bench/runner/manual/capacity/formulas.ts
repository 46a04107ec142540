// The formulas of docs/reference/capacity-model.md. The page also states these assumptions.

import type { Constants } from "./constants.ts";

const SESSION_SECONDS = 3_600;
/** The SDK's default `touchFlushMs`. */
const REPORT_SECONDS = 5;
/** The default `touch_interval`. */
const TOUCH_SECONDS = 60;
/** The time between two requests of an active user. */
const CLICK_SECONDS = 8;
const REVOKED_SHARE = 0.25;
const MESSAGES_PER_SECOND = 4;
const UTILISATION = 0.6;
/** The retention of an idempotency record, and by default of an ended session. */
const RETENTION_SECONDS = 600;
/** The share of `maxmemory` for sessions: history keeps 6 %, and the alert fires at 78 %. */
const SESSIONS_SHARE = 0.7;

/** The default bound L. */
export const BOUND_SECONDS = 3;

export const REQUESTS_PER_SESSION = 20;

/**
 * Returns the expected cache misses of a session whose requests go to `processes` at random.
 * Each of its evenly spaced `changes` leaves it cached only in the process that made the change.
 */
export function missesPerSession(processes: number, changes = 0): number {
  const reached = 1 - (1 - 1 / processes) ** (REQUESTS_PER_SESSION / (changes + 1));
  return (processes + changes * (processes - 1)) * reached;
}

export function redisBytes(
  c: Constants,
  sessions: number,
): Record<"live" | "temporary" | "maxmemory", number> {
  const live = sessions * c.session;
  const temporary = (sessions / SESSION_SECONDS) * RETENTION_SECONDS * (c.session + c.request);
  return { live, temporary, maxmemory: (live + temporary) / SESSIONS_SHARE };
}

interface Deployment {
  readonly sessions: number;
  readonly services: number;
  /** The number of processes over which one session's requests are spread. */
  readonly processes: number;
}

/** Returns a deployment's calls and Syncs per second, and the resources that they need. */
export function sizeDeployment(
  c: Constants,
  { sessions, services, processes }: Deployment,
): Record<"calls" | "syncs" | "cores" | "instances" | "redisCores", number> {
  const logins = sessions / SESSION_SECONDS;
  const requests = logins * REQUESTS_PER_SESSION;
  const misses = logins * missesPerSession(processes);
  // Each process learns of another's touch only from its own next report.
  const dueShare = Math.min(1, (processes * CLICK_SECONDS) / TOUCH_SECONDS);
  const touches = (requests - misses) * dueShare;
  const reports = Math.min(touches, services / REPORT_SECONDS);
  const revocations = logins * REVOKED_SHARE;
  const syncs = (3 * services) / BOUND_SECONDS;
  const messages = services * Math.min(revocations, MESSAGES_PER_SECOND);
  const callsUs =
    (misses + reports) * c.miss + touches * c.touch + logins * c.create + revocations * c.revoke;
  const cores = (callsUs + syncs * c.sync + messages * c.message) / 1e6;
  const instances = Math.ceil(cores / (UTILISATION * (1 - c.pulls))) + 1;
  const redisUs =
    (misses + touches) * c.redisValidate + logins * c.redisCreate + revocations * c.redisRevoke;
  const redisCores = redisUs / 1e6 + instances * c.redisPulls;
  return { calls: misses + reports + logins + revocations, syncs, cores, instances, redisCores };
}
