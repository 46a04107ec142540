import { findToken, type TokenSlots, type TokenStatus } from "#server/session/rules/token-slots.ts";

import { around, type Row, rule } from "./rule.ts";

/** When the previous token's grace period ends. */
const GRACE_ENDS_MS = 1_764_000_030_000;
const FORGOTTEN = "9".repeat(64);

const SLOTS: TokenSlots = {
  current: "c".repeat(64),
  previous: { digest: "b".repeat(64), graceEndsAtMs: GRACE_ENDS_MS },
  retired: [
    { digest: "0".repeat(64), endedAtMs: GRACE_ENDS_MS - 90_000 },
    { digest: "a".repeat(64), endedAtMs: GRACE_ENDS_MS - 60_000 },
  ],
};

interface Presented {
  readonly slots: TokenSlots;
  readonly digest: string;
  readonly nowMs: number;
}

function present(digest: string, nowMs = GRACE_ENDS_MS - 10_000): Presented {
  return { slots: SLOTS, digest, nowMs };
}

const FRESH: TokenSlots = { current: "c".repeat(64), previous: undefined, retired: [] };

const rows: readonly Row<Presented, TokenStatus>[] = [
  ["the current token is classified as current", present("c".repeat(64)), { kind: "current" }],
  [
    "the current token is still classified as current years later",
    present("c".repeat(64), 2e12),
    { kind: "current" },
  ],
  ...around(
    (when, { kind }) =>
      `a replaced token presented ${when} the end of its grace period is classified as ${kind}`,
    (offset) => present("b".repeat(64), GRACE_ENDS_MS + offset),
    [
      { kind: "previous", graceLeftMs: 1 },
      { kind: "retired", endedAtMs: GRACE_ENDS_MS },
      { kind: "retired", endedAtMs: GRACE_ENDS_MS },
    ] as const,
  ),
  [
    "the newest retired token is classified as retired, with its retirement time",
    present("a".repeat(64)),
    { kind: "retired", endedAtMs: GRACE_ENDS_MS - 60_000 },
  ],
  [
    "the oldest retired token is classified as retired, with its retirement time",
    present("0".repeat(64)),
    { kind: "retired", endedAtMs: GRACE_ENDS_MS - 90_000 },
  ],
  [
    "a token that the session never had is classified as unknown",
    present(FORGOTTEN),
    { kind: "unknown" },
  ],
  [
    "a wrong token for a session that was never rotated is classified as unknown",
    { slots: FRESH, digest: FORGOTTEN, nowMs: 0 },
    { kind: "unknown" },
  ],
];

/** Classifies a presented token as current, previous, retired or unknown. */
export const TOKEN_STANDING = rule({
  title: "classifying a presented token",
  fileName: "token-slots",
  rows,
  typescript: ({ slots, digest, nowMs }) => findToken(slots, digest, nowMs),
  lua: `
  local previous, retired = given.slots.previous, {}
  for position, token in ipairs(given.slots.retired) do
    retired[position] = token.digest .. ':' .. text(token.endedAtMs)
  end
  if previous then
    redis.call('HSET', KEYS[2], 'prev', previous.digest, 'prev_until', text(previous.graceEndsAtMs))
  end
  if #retired > 0 then
    redis.call('HSET', KEYS[2], 'retired', table.concat(retired, ' '))
  end
  now = given.nowMs
  local kind, instant = find_token({ key = KEYS[2], token = given.slots.current }, given.digest)
  return {
    kind = kind,
    graceLeftMs = kind == 'previous' and instant or nil,
    endedAtMs = kind == 'retired' and instant or nil,
  }`,
});
