import type { Clock, Timer } from "../../base/clock.js";
import { PARTITION_COUNT } from "../../session/partition.js";
import type { Revision } from "../../session/revision.js";
import type { RevocationLog } from "../../store/revocation-log.js";
import { PartitionTail, type TailCounters } from "./partition-tail.js";
import type { WatchCodec } from "./watch-codec.js";
import type { WatchOptions } from "./watch-options.js";

/*
 * Follows the log for all watchers of a replica. However many there are, each partition of
 * the log is followed once, each event is encoded once, and each frame is put
 * together once.
 *
 * Three things start a pull: a notification from the store, which makes revocations
 * arrive within milliseconds and may be lost without harm; a timer, which
 * bounds how late they are if every notification is lost; and a Sync, which needs to
 * know the head as it is now. The timer pulls all partitions in one turn of the
 * event loop, so that a pipelining store sends one write.
 *
 * Watchers are told of new events at once. `stream/stream-pacer.ts` decides when each of them writes.
 */

/** The parts that a hub works with. */
interface RevocationHubEnvironment {
  readonly log: RevocationLog;
  readonly clock: Clock;
  readonly codec: WatchCodec;
  readonly options: WatchOptions;
}

/** Follows all partitions and tells watchers when there are new events. */
export class RevocationHub {
  readonly tails: readonly PartitionTail[];
  readonly counters: TailCounters = {
    pulls: 0,
    pullsFailed: 0,
    eventsEncoded: 0,
    framesAssembled: 0,
    restarts: 0,
    resets: { "too-old": 0, "history-forked": 0 },
  };
  readonly #environment: RevocationHubEnvironment;
  readonly #listeners = new Set<() => void>();
  #pullTimer: Timer | undefined;
  #unsubscribe: (() => void) | undefined;

  constructor(environment: RevocationHubEnvironment) {
    this.#environment = environment;
    const tail = { ...environment, counters: this.counters, onUpdate: this.#publish.bind(this) };
    this.tails = Array.from(
      { length: PARTITION_COUNT },
      (_, partition) => new PartitionTail(partition, tail),
    );
  }

  /** Starts following. Calling it twice does nothing more. */
  start(): void {
    if (this.#unsubscribe !== undefined) {
      return;
    }
    this.#unsubscribe = this.#environment.log.onNudge((partition) => {
      this.tails[partition]?.request();
    });
    this.#pullAll();
  }

  /** Stops following and ends what is pending. Watchers are ended by their registry. */
  stop(): void {
    this.#unsubscribe?.();
    this.#pullTimer?.cancel();
    for (const tail of this.tails) {
      tail.stop();
    }
  }

  /** Lists the ms since each partition's last successful pull; Infinity before the first. */
  readiness(): readonly number[] {
    return this.tails.map(({ ageMs }) => ageMs);
  }

  /** Lists the newest head of each partition that was ever read. */
  heads(): readonly Revision[] {
    return this.tails.flatMap(({ logHead }) => (logHead === undefined ? [] : [logHead]));
  }

  /**
   * Counts the events that were appended after a position, as this replica last read the
   * log. A partition whose log began anew since counts none.
   */
  lagOf(position: readonly Revision[]): number {
    let events = 0;
    for (const { partition, generation, sequence } of position) {
      const head = this.tails[partition]?.logHead;
      if (head?.generation === generation) {
        events += Math.max(0, head.sequence - sequence);
      }
    }
    return events;
  }

  /**
   * Reads the heads, each by a pull that starts after this call. A partition
   * that has not answered within `timeoutMs`, or whose pull failed, is missing.
   */
  async headsAfterNow(timeoutMs: number): Promise<ReadonlyMap<number, Revision>> {
    return await gather(
      this.tails.map(async (tail) => await tail.headAfterNow()),
      { clock: this.#environment.clock, timeoutMs },
    );
  }

  /** Calls `listener` after news was published. Returns what unsubscribes. */
  onPublish(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => {
      this.#listeners.delete(listener);
    };
  }

  #pullAll(): void {
    for (const tail of this.tails) {
      tail.abandonSilentPull(this.#environment.options.maxStalenessMs);
      tail.request();
    }
    const { clock, options } = this.#environment;
    this.#pullTimer = clock.setTimer(options.pullIntervalMs, () => {
      this.#pullAll();
    });
  }

  #publish(): void {
    for (const listener of this.#listeners) {
      listener();
    }
  }
}

/**
 * Collects the answers, by index, until all have settled or `timeoutMs` is over.
 * An answer that failed or is late is missing.
 */
export async function gather<Value>(
  promises: readonly Promise<Value>[],
  { clock, timeoutMs }: { readonly clock: Clock; readonly timeoutMs: number },
): Promise<ReadonlyMap<number, Value>> {
  const answers = new Map<number, Value>();
  let missing = promises.length;
  if (missing === 0) {
    return answers;
  }
  await new Promise<void>((resolve) => {
    const timer = clock.setTimer(timeoutMs, resolve);
    for (const [index, promise] of promises.entries()) {
      promise
        .then((value) => {
          answers.set(index, value);
        })
        .catch(() => undefined)
        .finally(() => {
          missing -= 1;
          if (missing === 0) {
            timer.cancel();
            resolve();
          }
        });
    }
  });
  // A late answer must not change what the caller already works with.
  return new Map(answers);
}
