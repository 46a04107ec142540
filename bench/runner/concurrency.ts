import { setTimeout as sleep } from "node:timers/promises";

interface Pace {
  readonly count: number;
  readonly perSecond: number;
  /** The most steps under way. @default 256, as many calls as one connection carries */
  readonly width?: number;
}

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
  { count, perSecond, width = 256 }: Pace,
  step: (index: number) => Promise<unknown>,
): Promise<void> {
  const startMs = performance.now();
  const failures: unknown[] = [];
  let underWay = 0;
  for (let index = 0; index < count && failures.length === 0; index += 1) {
    const waitMs = startMs + ((index + 1) * 1000) / perSecond - performance.now();
    if (waitMs > 0) await sleep(waitMs);
    while (underWay >= width) await sleep(1);
    underWay += 1;
    step(index)
      .finally(() => (underWay -= 1))
      .catch((error: unknown) => failures.push(error));
  }
  while (underWay > 0) await sleep(1);
  if (failures.length > 0) throw failures[0];
}

/** Takes steps one after the other, and returns the time of each, in ms. */
export async function timeEach(
  count: number,
  step: (index: number) => Promise<unknown>,
): Promise<number[]> {
  const times = [];
  for (let index = 0; index < count; index += 1) {
    const startMs = performance.now();
    await step(index);
    times.push(performance.now() - startMs);
  }
  return times;
}
