import type { RotationTrigger } from "#server/session/outcome.ts";
import {
  decideRotation,
  type RotationDecision,
  rotateImmediately,
  rotateWithGrace,
} from "#server/session/rules/rotation.ts";
import type { TokenSlots, TokenStatus } from "#server/session/rules/token-slots.ts";

import { around, type Row, rule } from "./rule.ts";

const FIXATION_DEFENCE: readonly RotationTrigger[] = [
  "login",
  "reauthentication",
  "privilege-change",
  "credential-change",
];

interface Presented {
  readonly standing: TokenStatus;
  readonly trigger: RotationTrigger;
  readonly nowMs: number;
}

const CURRENT: TokenStatus = { kind: "current" };
const PREVIOUS: TokenStatus = { kind: "previous", graceLeftMs: 1 };
const UNKNOWN: TokenStatus = { kind: "unknown" };

function rowsForAnyTrigger(trigger: RotationTrigger): Row<Presented, RotationDecision>[] {
  return [
    [
      `a ${trigger} rotation rejects an unknown token`,
      { standing: UNKNOWN, trigger, nowMs: 0 },
      "unknown-token",
    ],
    ...around(
      (when, decision) =>
        `a ${trigger} rotation ${when} the end of a retired token's 30 s tolerance counts as ${decision}`,
      (offset): Presented => ({
        standing: { kind: "retired", endedAtMs: 1_000 },
        trigger,
        nowMs: 31_000 + offset,
      }),
      ["late-duplicate", "reuse", "reuse"] as const,
    ),
  ];
}

const decisionRows: readonly Row<Presented, RotationDecision>[] = [
  [
    "a periodic rotation of the current token issues a new one with a grace period",
    { standing: CURRENT, trigger: "periodic", nowMs: 0 },
    "install-with-grace",
  ],
  [
    "a periodic rotation of a grace-period token returns the current token",
    { standing: PREVIOUS, trigger: "periodic", nowMs: 0 },
    "hand-out",
  ],
  ...FIXATION_DEFENCE.flatMap((trigger): Row<Presented, RotationDecision>[] => [
    [
      `a ${trigger} rotation of the current token issues a new one without a grace period`,
      { standing: CURRENT, trigger, nowMs: 0 },
      "install-at-once",
    ],
    [
      `a ${trigger} rotation of a grace-period token issues a new one without a grace period`,
      { standing: PREVIOUS, trigger, nowMs: 0 },
      "install-at-once",
    ],
  ]),
  ...(["periodic", ...FIXATION_DEFENCE] as const).flatMap(rowsForAnyTrigger),
];

/** Decides what a rotation does to an active session. */
export const ROTATION = rule({
  title: "token rotation",
  fileName: "rotation",
  after: ["token_reuse"],
  rows: decisionRows,
  typescript: ({ standing, trigger, nowMs }) => decideRotation(standing, trigger, nowMs),
  lua: `
  now = given.nowMs
  return decide_rotation(given.standing.kind, given.standing.endedAtMs, given.trigger)`,
});

interface RotationInput {
  readonly slots: TokenSlots;
  /** If unset, the current token is retired immediately. */
  readonly graceMs?: number;
  readonly nowMs: number;
}

const NOW_MS = 1_764_000_000_000;
const FRESH: TokenSlots = { current: "c", previous: undefined, retired: [] };

/** Builds the tokens of a session whose previous token is valid until `graceEndsAtMs`. */
function inGraceUntil(graceEndsAtMs: number): TokenSlots {
  return { current: "c", previous: { digest: "b", graceEndsAtMs }, retired: [] };
}

/** A session with the maximum number of retired tokens. */
const FULL: TokenSlots = {
  ...FRESH,
  retired: ["w", "x", "y", "z"].map((digest, index) => ({ digest, endedAtMs: index })),
};

const retiredRows: readonly Row<RotationInput, string>[] = [
  [
    "a first rotation with a grace period retires no token",
    { slots: FRESH, graceMs: 30_000, nowMs: NOW_MS },
    "",
  ],
  [
    "a first rotation without a grace period retires the current token",
    { slots: FRESH, nowMs: NOW_MS },
    `c:${NOW_MS}`,
  ],
  ...around(
    (when) =>
      `a periodic rotation ${when} the end of the previous token's grace period records when that token became invalid`,
    (offset) => ({ slots: inGraceUntil(NOW_MS - offset), graceMs: 30_000, nowMs: NOW_MS }),
    [`b:${NOW_MS}`, `b:${NOW_MS}`, `b:${NOW_MS - 1}`],
  ),
  [
    "an immediate rotation during a grace period retires both tokens, the older first",
    { slots: inGraceUntil(NOW_MS + 1_000), nowMs: NOW_MS },
    `b:${NOW_MS} c:${NOW_MS}`,
  ],
  [
    "an immediate rotation after a grace period records when each token became invalid",
    { slots: inGraceUntil(NOW_MS - 60_000), nowMs: NOW_MS },
    `b:${NOW_MS - 60_000} c:${NOW_MS}`,
  ],
  [
    "retiring a fifth token drops the oldest retired token",
    { slots: FULL, nowMs: NOW_MS },
    `x:1 y:2 z:3 c:${NOW_MS}`,
  ],
];

/** Computes the list of retired tokens after a rotation, oldest first. */
export const RETIRED_TOKENS = rule({
  title: "the retired tokens after a rotation",
  fileName: "rotation",
  after: ["token_reuse"],
  rows: retiredRows,
  typescript: ({ slots, graceMs, nowMs }) => {
    const after =
      graceMs === undefined
        ? rotateImmediately(slots, "d", nowMs)
        : rotateWithGrace(slots, "d", { nowMs, graceMs });
    return after.retired.map(({ digest, endedAtMs }) => `${digest}:${endedAtMs}`).join(" ");
  },
  lua: `
  local previous, retired = given.slots.previous, {}
  for position, token in ipairs(given.slots.retired) do
    retired[position] = token.digest .. ':' .. text(token.endedAtMs)
  end
  now = given.nowMs
  local former = {
    prev = previous and previous.digest or false,
    prev_until = previous and text(previous.graceEndsAtMs) or false,
    retired = #retired > 0 and table.concat(retired, ' ') or false,
  }
  return retire_tokens(former, not given.graceMs and given.slots.current or nil)`,
});
