import { reportClockJump } from "#server/store/redis/history/clock-jumps.ts";
import { expect, it } from "vitest";

import { CollectedLog } from "../../../../../kit/telemetry/collected-log.ts";

const HOUR_MS = 3_600_000;

it.each([
  ["a steady clock", [0, 0, 1], [1_000, 1_000, 1_001], undefined],
  ["a reply that a stall delayed", [0, 0, 60_000], [61_000, 61_000, 61_001], undefined],
  ["a request that a stall delayed", [0, 0, 1], [61_000, 1_000, 61_001], undefined],
  [
    "drift during a long outage",
    [0, 0, 1],
    [10 * HOUR_MS + 20_000, 10 * HOUR_MS, 10 * HOUR_MS],
    undefined,
  ],
  ["a jump forward", [0, 0, 1], [HOUR_MS + 1_000, 1_000, 1_001], "jumped forward by 1h"],
  ["a jump back", [HOUR_MS, 0, 1], [1_000, 1_000, 1_001], "jumped back by 1h"],
] as const)("judges %s", (...[, before, after, expected]) => {
  const log = new CollectedLog();
  function reading([clockMs, sentAtMs, receivedAtMs]: readonly [number, number, number]) {
    return { clockMs, sentAtMs, receivedAtMs };
  }

  reportClockJump(log, reading(before), reading(after));

  expect(/jumped \w+ by \w+/.exec(log.entries[0]?.message ?? "")?.[0]).toBe(expected);
});
