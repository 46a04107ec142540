import { createMemoryStore } from "#server/store/memory/memory-store.ts";
import type { StoreOptions } from "#server/store/store.ts";

import { ManualClock } from "../time/manual-clock.ts";
import type { StoreHarness } from "./store-harness.ts";

/** Starts a memory store on a clock of its own. Its reaper is off. */
export async function createMemoryHarness(options?: Partial<StoreOptions>): Promise<StoreHarness> {
  const clock = new ManualClock();
  const store = createMemoryStore({
    clock,
    maxStalenessMs: 3_000,
    logRetention: 10_000,
    reapIntervalMs: 0,
    ...options,
  });
  await store.start();
  return {
    store,
    setNow: async (_partition, nowMs) => {
      clock.stepWall(nowMs - clock.wallMs());
      await Promise.resolve();
    },
    elapse: async (ms) => {
      clock.advance(ms);
      await Promise.resolve();
    },
    openGeneration: async (partition, change) => {
      store.control.openGeneration(partition, change);
      await Promise.resolve();
    },
    recoveryDigest: async (sessionId) =>
      await Promise.resolve(store.control.recoveryDigest(sessionId)),
    close: async () => {
      await store.close();
    },
  };
}
