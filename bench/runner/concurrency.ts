import { setTimeout as sleep } from "node:timers/promises";

interface Pace {
  readonly count: number;
  readonly perSecond: number;
  /** The most steps in flight. @default 256, as many calls as one connection carries */
  readonly width?: number;
}

/** Runs `count` steps, `width` of them at a time. */
export async function runConcurrently(
  { count, width }: { readonly count: number; readonly width: number },
  step: (index: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  async function worker(): Promise<void> {
    while (next < count) await step(next++);
  }
  await Promise.all(Array.from({ length: width }, worker));
}

/**
 * Starts steps at a fixed rate, without waiting for earlier ones. It falls behind if too many are
 * in flight. Rejects once a step has failed.
 */
export async function paced(
  { count, perSecond, width = 256 }: Pace,
  step: (index: number) => Promise<unknown>,
): Promise<void> {
  const startMs = performance.now();
  const failures: unknown[] = [];
  let inFlight = 0;
  for (let index = 0; index < count && failures.length === 0; index += 1) {
    const waitMs = startMs + ((index + 1) * 1000) / perSecond - performance.now();
    if (waitMs > 0) await sleep(waitMs);
    while (inFlight >= width) await sleep(1);
    inFlight += 1;
    step(index)
      .finally(() => (inFlight -= 1))
      .catch((error: unknown) => failures.push(error));
  }
  while (inFlight > 0) await sleep(1);
  if (failures.length > 0) throw failures[0];
}

/** Runs steps sequentially, and returns the duration of each in ms. */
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
