import type { SessionStore } from "./session-store.js";

/** The number of sessions that one step of the reaper looks at: a few milliseconds of Redis. */
const REAP_BATCH = 25;

/** The most steps of one round in one partition. The other sessions wait for the next round. */
const REAP_BATCHES_MAX = 40;

/** Makes one round of the reaper in a partition. Returns true if more may be due. */
export async function reapRound(
  store: Pick<SessionStore, "reap">,
  partition: number,
): Promise<boolean> {
  for (let step = 0; step < REAP_BATCHES_MAX; step += 1) {
    if ((await store.reap(partition, REAP_BATCH)) < REAP_BATCH) return false;
  }
  return true;
}
