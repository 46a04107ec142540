import type { SessionStore } from "./session-store.ts";

/**
 * The time that an audit entry or a revocation event may stay in the store after its retention has
 * ended, in ms. It assumes that an authority instance is running and can reach the store.
 */
export const TRIM_MARGIN_MS = 10_000;

/** The number of sessions that one reaper step checks, which takes Redis a few milliseconds. */
const REAP_BATCH = 25;

/**
 * The maximum number of steps per round and partition. Any remaining sessions wait for the next
 * round.
 */
const REAP_BATCHES_MAX = 40;

/** Runs one reaper round in a partition. Returns true if more sessions may be due. */
export async function reapRound(
  store: Pick<SessionStore, "reap">,
  partition: number,
): Promise<boolean> {
  for (let step = 0; step < REAP_BATCHES_MAX; step += 1) {
    if ((await store.reap(partition, REAP_BATCH)) < REAP_BATCH) return false;
  }
  return true;
}
