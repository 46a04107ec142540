import { PropagationWaiter } from "#server/rpc/common/propagation.js";
import { Propagation } from "@coatcheck/proto";

import { ManualClock } from "../../kit/time/manual-clock.js";

/** The most steps after which a revocation has gone EVERYWHERE. */
const STEPS_MAX = 100;

/** The time that the waits leave for an answer to travel, in ms: so much before the deadline they end. */
const ANSWER_MS = 100;

/**
 * Counts the steps of the clocks after which a caller may be told that a revocation has gone
 * EVERYWHERE: the shipped waits are asked with one deadline after the other.
 */
export async function stepsUntilEverywhere(leaseMaxMs: number, stepMs: number): Promise<number> {
  for (let steps = 0; steps <= STEPS_MAX; steps += 1) {
    if (await isEverywhere(leaseMaxMs, steps * stepMs)) return steps;
  }
  throw new Error("No caller is ever told that a revocation has gone EVERYWHERE");
}

async function isEverywhere(leaseMaxMs: number, afterMs: number): Promise<boolean> {
  const clock = new ManualClock();
  const waits = new PropagationWaiter({
    store: { replicate: async () => await Promise.resolve("alone"), stalePrimaryWindowMs: () => 0 },
    clock,
    waitingMax: 1,
  });
  const endMs = clock.monotonicMs() + afterMs + ANSWER_MS;
  const context = { leave: () => undefined, leftMs: () => endMs - clock.monotonicMs() };
  const answer = waits.waitFor(Propagation.EVERYWHERE, { revisions: [], leaseMaxMs }, context);
  await clock.advanceAsync(afterMs + ANSWER_MS);
  return (await answer).achieved === Propagation.EVERYWHERE;
}
