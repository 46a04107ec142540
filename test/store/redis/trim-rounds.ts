import { systemClock } from "#server/base/clock.ts";
import { PARTITION_COUNT } from "#server/session/partition.ts";

import type { HarnessOptions } from "../../kit/redis/harness.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { startHarness } from "./fixtures.ts";

/** Starts an instance without traffic, whose reaper runs and whose monotonic time the test moves. */
export async function startTrimmer(url: string, options: HarnessOptions) {
  let [reaps, nowMs, nextMs] = [0, 0, 0];
  // The time moves before a round measures. Otherwise an earlier measurement could get the new time.
  function meter(name: string): void {
    if (name === "reap_sessions") [reaps, nowMs] = [reaps + 1, nextMs];
  }
  const clock = { ...systemClock, monotonicMs: () => nowMs };
  const { store } = await startHarness(url, { ...options, clock, reapIntervalMs: 20, meter });
  /** Moves the time, and waits until some rounds have evicted whatever they can. */
  async function pass(ms: number, rounds = 3): Promise<void> {
    [reaps, nextMs] = [0, nextMs + ms];
    await eventually(() => reaps >= rounds * PARTITION_COUNT);
  }
  await pass(0);
  return { store, pass };
}
