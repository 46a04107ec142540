import { systemClock, waitWithDeadline } from "../../../base/clock.ts";

/*
 * Reads configuration epochs. Sentinels and clusters raise the epoch with each promotion, so it
 * distinguishes a node that was promoted again from one that does not know it was replaced.
 */

/** The wait for every reply, and the longer wait if half of them are still missing, in ms. */
const WAITS_MS = [300, 1_000];

/** Returns the replies that arrive in time. A failed or late request yields none. */
export async function gather<Reply>(requests: readonly Promise<Reply>[]): Promise<Reply[]> {
  const replies: Reply[] = [];
  const startedAtMs = systemClock.monotonicMs();
  const settled = Promise.allSettled(requests.map(async (each) => replies.push(await each)));
  const ended = settled.then(() => undefined);
  for (const waitMs of WAITS_MS) {
    if (2 * replies.length <= requests.length) await waitWithDeadline(startedAtMs + waitMs, ended);
  }
  return [...replies];
}

/** Lets callers share the next run of `read`, so that no result is older than its call. */
export function shareNext<Args extends unknown[], Result>(
  read: (...args: Args) => Promise<Result>,
): (...args: Args) => Promise<Result> {
  let latest: Promise<Result> | undefined;
  let next: Promise<Result> | undefined;
  return (...args) =>
    (latest = next ??= Promise.allSettled([latest]).then(() => {
      next = undefined;
      return read(...args);
    }));
}
