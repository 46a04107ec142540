import { systemClock } from "#server/base/clock.ts";
import { RevocationHub } from "#server/revocations/log/revocation-hub.ts";
import { resolveWatchOptions } from "#server/revocations/log/watch-options.ts";
import { eventCodec } from "#server/rpc/wire/event-codec.ts";
import { PARTITION_COUNT } from "#server/session/partition.ts";
import { createRedisStore } from "#server/store/redis/redis-store.ts";
import type { RevocationLog } from "#server/store/revocation-log.ts";
import type { Store } from "#server/store/store.ts";

import { eventually } from "../../../test/kit/time/eventually.ts";

const MAX_STALENESS_MS = 3_000;

/** A store with a hub that reads the revocation log, as in an authority instance. */
export class ObservedStore {
  readonly store: Store;
  /** The sessions that this store has seen end, in a write result or in the log. */
  readonly endedSessionIds = new Set<string>();
  readonly #hub: RevocationHub;

  private constructor(store: Store) {
    this.store = store;
    this.#hub = new RevocationHub({
      log: this.#observe(store.log),
      clock: systemClock,
      codec: eventCodec,
      options: resolveWatchOptions({ maxStalenessMs: MAX_STALENESS_MS }),
    });
  }

  /** Resolves once the store is ready. */
  static async start(url: string, namespace: string, journalPath?: string): Promise<ObservedStore> {
    const store = createRedisStore({
      url,
      namespace,
      journalPath,
      clock: systemClock,
      maxStalenessMs: MAX_STALENESS_MS,
      logRetention: 10_000,
      commandTimeoutMs: 5_000,
      // Redis has no persistence here: a killed primary restarts empty, as a replica.
      dangerousRedis: true,
    });
    await store.start();
    const instance = new ObservedStore(store);
    instance.#hub.start();
    await instance.untilReady();
    return instance;
  }

  /** Resolves once a fresh read of the log shows that every partition is open. */
  async untilReady(): Promise<void> {
    await eventually(async () => {
      const heads = await this.#hub.pullHeads(MAX_STALENESS_MS);
      if (heads.size < PARTITION_COUNT) return false;
      const { isConnected, openPartitions } = this.store.health();
      return isConnected && openPartitions === PARTITION_COUNT;
    });
  }

  async close(): Promise<void> {
    this.#hub.stop();
    await this.store.close();
  }

  #observe(log: RevocationLog): RevocationLog {
    return {
      pull: async (...args) => {
        const page = await log.pull(...args);
        for (const { target } of page.events) {
          if (target.kind === "session") this.endedSessionIds.add(target.sessionId);
        }
        return page;
      },
      pullHistory: (...args) => log.pullHistory(...args),
      onNotification: (listener) => log.onNotification(listener),
    };
  }
}
