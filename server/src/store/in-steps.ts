import { bindTraces } from "../tracing/active-traces.js";

/**
 * The most sessions that one script reads. It takes Redis about 2 ms for sessions of 8 KiB, and
 * every other call waits for it.
 */
export const STEP_SESSIONS = 32;

/**
 * Works on many sessions a few at a time, so that the calls of others get in between. Returns
 * the results in order. The steps before one that fails are done.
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
