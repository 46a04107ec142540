import { bindTraces } from "../telemetry/tracing/active-traces.js";

/**
 * The maximum number of sessions that one script reads. With 8 KiB sessions, this blocks Redis for
 * about 2 ms.
 */
export const STEP_SESSIONS = 32;

/**
 * Processes items in small batches, so that other calls can run in between, and returns the results
 * in order. If a batch fails, the earlier batches stay applied.
 */
export async function inSteps<Item, Result>(
  items: readonly Item[],
  work: (part: readonly Item[]) => Promise<readonly Result[]>,
): Promise<readonly Result[]> {
  const step = bindTraces(work);
  const results: Result[] = [];
  for (let first = 0; first < items.length; first += STEP_SESSIONS) {
    results.push(...(await step(items.slice(first, first + STEP_SESSIONS))));
  }
  return results;
}
