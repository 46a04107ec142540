import { PropagationWaiter } from "#server/rpc/common/propagation.ts";
import { Propagation } from "@coatcheck/proto";

import { ManualClock } from "../../kit/time/manual-clock.ts";

const TICKS_MAX = 100;

/** A propagation wait ends this long before its deadline, to leave time for the response. */
const RESPONSE_MARGIN_MS = 100;

/**
 * Counts the ticks after which the authority may report that a revocation has propagated
 * EVERYWHERE, by running the real `PropagationWaiter` with increasing deadlines.
 */
export async function ticksUntilEverywhere(leaseMaxMs: number, tickMs: number): Promise<number> {
  for (let ticks = 0; ticks <= TICKS_MAX; ticks += 1) {
    if (await isEverywhere(leaseMaxMs, ticks * tickMs)) return ticks;
  }
  throw new Error("A revocation is never reported as propagated EVERYWHERE");
}

async function isEverywhere(leaseMaxMs: number, afterMs: number): Promise<boolean> {
  const clock = new ManualClock();
  const waits = new PropagationWaiter({
    store: { replicate: async () => await Promise.resolve("alone"), stalePrimaryWindowMs: () => 0 },
    clock,
    waitingMax: 1,
  });
  const endMs = clock.monotonicMs() + afterMs + RESPONSE_MARGIN_MS;
  const context = { leave: () => undefined, leftMs: () => endMs - clock.monotonicMs() };
  const response = waits.waitFor(Propagation.EVERYWHERE, { revisions: [], leaseMaxMs }, context);
  await clock.advanceAsync(afterMs + RESPONSE_MARGIN_MS);
  return (await response).achieved === Propagation.EVERYWHERE;
}
