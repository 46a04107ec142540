import { systemClock } from "./clock.js";

/** Waits for `work`, but no longer than until `deadlineMs` on the process's monotonic clock. */
export async function within(deadlineMs: number, work: Promise<void>): Promise<void> {
  const leftMs = Math.max(0, deadlineMs - systemClock.monotonicMs());
  await new Promise<void>((resolve, reject) => {
    const timer = systemClock.setTimer(leftMs, resolve);
    work
      .finally(() => {
        timer.cancel();
      })
      .then(resolve, reject);
  });
}
