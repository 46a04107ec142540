import { setTimeout as sleep } from "node:timers/promises";

/** The steps that a paced load has under way at most: as many as one connection carries. */
const UNDER_WAY_MAX = 256;

/** Takes `count` steps, `width` of them at a time. */
export async function inLanes(
  { count, width }: { readonly count: number; readonly width: number },
  step: (index: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  async function lane(): Promise<void> {
    while (next < count) await step(next++);
  }
  await Promise.all(Array.from({ length: width }, lane));
}

/**
 * Starts steps by the clock, without waiting for earlier ones. It falls behind where too many are
 * under way. Rejects once a step has failed.
 */
export async function paced(
  { count, perSecond }: { readonly count: number; readonly perSecond: number },
  step: (index: number) => Promise<unknown>,
): Promise<void> {
  const startMs = performance.now();
  const failures: unknown[] = [];
  let underWay = 0;
  for (let index = 0; index < count && failures.length === 0; index += 1) {
    const waitMs = startMs + ((index + 1) * 1000) / perSecond - performance.now();
    if (waitMs > 0) await sleep(waitMs);
    while (underWay >= UNDER_WAY_MAX) await sleep(1);
    underWay += 1;
    step(index)
      .finally(() => (underWay -= 1))
      .catch((error: unknown) => failures.push(error));
  }
  while (underWay > 0) await sleep(1);
  if (failures.length > 0) throw failures[0];
}
