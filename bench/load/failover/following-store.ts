import { systemClock } from "#server/base/clock.js";
import { RevocationHub } from "#server/revocations/log/revocation-hub.js";
import { resolveWatchOptions } from "#server/revocations/log/watch-options.js";
import { eventCodec } from "#server/rpc/wire/event-codec.js";
import { PARTITION_COUNT } from "#server/session/partition.js";
import { createRedisStore } from "#server/store/redis/redis-store.js";
import type { RevocationLog } from "#server/store/revocation-log.js";
import type { Store } from "#server/store/store.js";

import { eventually } from "../../../test/kit/time/eventually.js";

const MAX_STALENESS_MS = 3_000;

/** A store as an authority has it: its hub follows the log. */
export class FollowingStore {
  readonly store: Store;
  /** The sessions of whose end it was told, by an answer to itself or by the log. */
  readonly known = new Set<string>();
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

  /** Resolves once it serves every partition. */
  static async start(
    url: string,
    namespace: string,
    journalPath?: string,
  ): Promise<FollowingStore> {
    const store = createRedisStore({
      url,
      namespace,
      journalPath,
      clock: systemClock,
      maxStalenessMs: MAX_STALENESS_MS,
      logRetention: 10_000,
      commandTimeoutMs: 5_000,
      // These Redis keep nothing on disk: one that was killed comes back empty, as a replica.
      dangerousRedis: true,
    });
    await store.start();
    const following = new FollowingStore(store);
    following.#hub.start();
    await following.serves();
    return following;
  }

  /** Resolves once it serves every partition, by what it is told from now on. */
  async serves(): Promise<void> {
    await eventually(async () => {
      const heads = await this.#hub.freshHeads(MAX_STALENESS_MS);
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
      pull: async (...place) => {
        const pulled = await log.pull(...place);
        for (const { target } of pulled.events) {
          if (target.kind === "session") this.known.add(target.sessionId);
        }
        return pulled;
      },
      pullHistory: (...place) => log.pullHistory(...place),
      onNotification: (listener) => log.onNotification(listener),
    };
  }
}
