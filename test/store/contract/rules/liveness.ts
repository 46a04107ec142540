import {
  findExpiry,
  isTouchDue,
  type Lifetime,
  nextDeadlineMs,
} from "#server/session/rules/liveness.ts";

import { around, type Row, rule } from "./rule.ts";

const LIFETIME: Lifetime = {
  lastSeenAtMs: 1_000,
  idleTimeoutMs: 60_000,
  absoluteDeadlineMs: 100_000,
};
const ENDLESS: Lifetime = { ...LIFETIME, idleTimeoutMs: 0 };
/** Both deadlines are at 100,000. */
const TOGETHER: Lifetime = { ...LIFETIME, idleTimeoutMs: 99_000 };

const SESSION = `
  local s = {
    key = KEYS[2], last = given.lastSeenAtMs, idle = given.idleTimeoutMs,
    absolute = given.absoluteDeadlineMs, touch = given.touchIntervalMs,
  }`;

const IDLE = "expired-idle at 61000";
const ABSOLUTE = "expired-absolute at 100000";

const expiryRows: readonly Row<Lifetime & { readonly nowMs: number }, string>[] = [
  ...around(
    (when, state) => `a session checked ${when} its idle deadline is ${state}`,
    (offset) => ({ ...LIFETIME, nowMs: 61_000 + offset }),
    ["live", IDLE, IDLE],
  ),
  ...around(
    (when, state) => `a session checked ${when} its absolute deadline is ${state}`,
    (offset) => ({ ...LIFETIME, nowMs: 100_000 + offset }),
    [IDLE, ABSOLUTE, ABSOLUTE],
  ),
  ...around(
    (when, state) => `a session checked ${when} two coinciding deadlines is ${state}`,
    (offset) => ({ ...TOGETHER, nowMs: 100_000 + offset }),
    ["live", ABSOLUTE, ABSOLUTE],
  ),
  ...around(
    (when, state) =>
      `a session without an idle timeout is ${state} if checked ${when} its deadline`,
    (offset) => ({ ...ENDLESS, nowMs: 100_000 + offset }),
    ["live", ABSOLUTE, ABSOLUTE],
  ),
  [
    "a session long past both deadlines is reported as expired at its absolute deadline",
    { ...LIFETIME, nowMs: 700_000 },
    ABSOLUTE,
  ],
];

/** Decides whether a session has expired, and at which deadline. */
export const EXPIRY = rule({
  title: "session expiry",
  fileName: "liveness",
  rows: expiryRows,
  typescript: ({ nowMs, ...lifetime }) => {
    const expiry = findExpiry(lifetime, nowMs);
    return expiry === undefined ? "live" : `${expiry.outcome} at ${expiry.end.atMs}`;
  },
  lua: `${SESSION}
  now = given.nowMs
  local e = find_expiry(s)
  return e and e.outcome .. ' at ' .. text(e.at) or 'live'`,
});

const deadlineRows: readonly Row<Lifetime, number>[] = [
  ["the next deadline is the idle deadline if that comes first", LIFETIME, 61_000],
  [
    "the next deadline is the absolute deadline if that comes first",
    { ...LIFETIME, absoluteDeadlineMs: 60_999 },
    60_999,
  ],
  ["the next deadline is the absolute deadline if there is no idle timeout", ENDLESS, 100_000],
];

/** Computes the earliest time at which a session can expire. */
export const NEXT_DEADLINE = rule({
  title: "a session's next deadline",
  fileName: "liveness",
  rows: deadlineRows,
  typescript: nextDeadlineMs,
  lua: `${SESSION}
  return next_deadline(s)`,
});

type Activity = Parameters<typeof isTouchDue>[0] & { readonly usedAtMs: number };

/** Builds activity at `usedAtMs` for a session that was last used at 1,000 ms. */
function activity(touchIntervalMs: number, idleTimeoutMs: number, usedAtMs: number): Activity {
  return { ...LIFETIME, touchIntervalMs, idleTimeoutMs, usedAtMs };
}

const touchRows: readonly Row<Activity, boolean>[] = [
  ...around(
    (when, isDue) =>
      `activity ${when} the end of the touch interval is ${isDue ? "recorded" : "not recorded"}`,
    (offset) => activity(10_000, 60_000, 11_000 + offset),
    [false, true, true],
  ),
  ...around(
    (when, isDue) =>
      `activity ${when} a quarter of the idle timeout is ${isDue ? "recorded" : "not recorded"}`,
    (offset) => activity(60_000, 60_000, 16_000 + offset),
    [false, true, true],
  ),
  ...around(
    (when, isDue) =>
      `activity ${when} the end of the touch interval, with no idle timeout, is ${isDue ? "recorded" : "not recorded"}`,
    (offset) => activity(60_000, 0, 61_000 + offset),
    [false, true, true],
  ),
  ...around(
    (when, isDue) =>
      `activity ${when} the last activity, with a touch interval of 0, is ${isDue ? "recorded" : "not recorded"}`,
    (offset) => activity(0, 60_000, 1_000 + offset),
    [false, false, true],
  ),
];

/** Decides whether session activity is written to the store (S-17). */
export const TOUCH = rule({
  title: "whether session activity is recorded",
  fileName: "liveness",
  rows: touchRows,
  typescript: ({ usedAtMs, ...lifetime }) => isTouchDue(lifetime, usedAtMs),
  lua: `${SESSION}
  return record_use(s, given.usedAtMs)`,
});
