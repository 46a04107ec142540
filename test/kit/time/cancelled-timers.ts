import type { Clock } from "#server/base/clock.ts";

import { heapBytes } from "../process/heap-bytes.ts";

const TIMERS = 50_000;
/** No delay is used twice, because Node would reuse what it has retained for it. */
let delayMs = 3_600_000;

/** Returns the heap growth per cancelled timer. An empty timer list of Node has over 100 bytes. */
export async function bytesPerCancelledTimer(clock: Pick<Clock, "setTimer">): Promise<number> {
  const before = await heapBytes();
  for (let timer = 0; timer < TIMERS; timer += 1) {
    delayMs += 1;
    clock.setTimer(delayMs, () => undefined).cancel();
  }
  return ((await heapBytes()) - before) / TIMERS;
}

/** Cancels a real timer through a `clearTimeout` that has no effect. */
export function isReferencedAfterFakeClear(clock: Pick<Clock, "setTimer">): boolean | undefined {
  const original = clearTimeout;
  let handle: NodeJS.Timeout | undefined;
  globalThis.clearTimeout = (timer): void => {
    handle = timer as NodeJS.Timeout;
  };
  try {
    clock.setTimer(1, () => undefined).cancel();
    return handle?.hasRef();
  } finally {
    globalThis.clearTimeout = original;
  }
}
