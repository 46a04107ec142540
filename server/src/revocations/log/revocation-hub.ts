import type { Clock, Timer } from "../../base/clock.ts";
import { KeyedMutex } from "../../base/keyed-mutex.ts";
import { PARTITION_COUNT } from "../../session/partition.ts";
import type { Revision } from "../../session/revision.ts";
import { PartitionTail, type TailContext, type TailCounters } from "./partition-tail.ts";

/*
 * Follows the revocation log for all watchers of an authority instance. However many watchers there
 * are, each partition is followed once, each event is encoded once, and each frame is built once.
 *
 * Three things trigger a pull:
 *
 * - A notification from the store delivers revocations within milliseconds. It may be lost. If
 *   it carries this instance's own events, and they continue the ring buffer, it needs no pull.
 * - A timer bounds the delay if all notifications are lost. It pulls all partitions in one turn of
 *   the event loop, so that a pipelining store sends them in one write.
 * - A Sync needs the current head. Routine Syncs wait for the timer, and so cause no further pull.
 *
 * Watchers are woken as soon as there are new events, and `stream/stream-pacer.ts` decides when
 * each of them writes.
 */

type HubContext = Pick<TailContext, "log" | "clock" | "codec" | "options">;

/** The heads that a pull of all partitions has read in time, by partition. */
export type Heads = ReadonlyMap<number, Revision>;

/** The pulls of one poll by partition, and the heads of those that finished quickly. */
interface PollResult {
  readonly pulls: readonly Promise<Revision>[];
  readonly heads: Heads;
}

/** A poll that has not started yet. */
export interface NextPoll {
  readonly result: Promise<PollResult>;
  /** When it is due, on the monotonic clock. */
  readonly atMs: number;
  readonly intervalMs: number;
  /** The number of Syncs that wait for it so far. */
  syncs: number;
}

/** The next poll, once a Sync waits for it. */
interface PollWaiters extends NextPoll {
  readonly pull: () => void;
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
  readonly #context: HubContext;
  readonly #listeners = new Set<() => void>();
  #pullTimer: Timer | undefined;
  #pollAtMs = 0;
  #pollWaiters: PollWaiters | undefined;
  #unsubscribe: (() => void) | undefined;

  constructor(context: HubContext) {
    this.#context = context;
    const tailContext = {
      ...context,
      counters: this.counters,
      pastReads: new KeyedMutex(),
      onUpdate: this.#notifyListeners.bind(this),
    };
    this.tails = Array.from(
      { length: PARTITION_COUNT },
      (_, partition) => new PartitionTail(partition, tailContext),
    );
  }

  /** Starts following the log. A second call has no effect. */
  start(): void {
    if (this.#unsubscribe !== undefined) {
      return;
    }
    this.#unsubscribe = this.#context.log.onNotification((partition, written) => {
      const tail = this.tails[partition];
      if (written === undefined || tail?.appendWritten(written) !== true) tail?.puller.request();
    });
    this.#pullAll();
  }

  /** Stops following the log and fails pending pulls. `WatcherRegistry` closes the watchers. */
  stop(): void {
    this.#unsubscribe?.();
    this.#pullTimer?.cancel();
    for (const tail of this.tails) {
      tail.puller.stop();
    }
    this.#pollWaiters?.pull();
  }

  /** Lists the ms since each partition's last successful pull; Infinity before the first. */
  msSinceLastPulls(): readonly number[] {
    return this.tails.map(({ ageMs }) => ageMs);
  }

  /** Lists the newest head of each partition that was ever read. */
  heads(): readonly Revision[] {
    return this.tails.flatMap(({ logHead }) => (logHead === undefined ? [] : [logHead]));
  }

  /**
   * Counts the events after a position, as of the last pull. Partitions whose generation has
   * changed are not counted.
   */
  countEventsAfter(position: readonly Revision[]): number {
    let eventCount = 0;
    for (const { partition, generation, sequence } of position) {
      const head = this.tails[partition]?.logHead;
      if (head?.generation === generation) {
        eventCount += Math.max(0, head.sequence - sequence);
      }
    }
    return eventCount;
  }

  /**
   * Reads each partition's head with a pull that starts after this call. A partition is omitted if
   * its pull fails or takes longer than `timeoutMs`.
   */
  async pullHeads(timeoutMs: number): Promise<Heads> {
    return await collectWithTimeout(
      this.tails.map(async (tail) => await tail.puller.freshHead()),
      { clock: this.#context.clock, timeoutMs },
    );
  }

  /**
   * Returns the next poll, whose pulls start after this call. Its result comes at most one
   * interval after that. Returns undefined if the wait for the poll could exceed `waitMaxMs`.
   */
  pollHeads(waitMaxMs: number): NextPoll | undefined {
    const { clock, options } = this.#context;
    const { pullIntervalMs } = options;
    if (pullIntervalMs > waitMaxMs) return undefined;
    if (this.#pollWaiters === undefined) {
      const { promise, resolve } = Promise.withResolvers<PollResult>();
      this.#pollWaiters = {
        result: promise,
        atMs: this.#pollAtMs,
        intervalMs: pullIntervalMs,
        syncs: 0,
        pull: () => {
          const pulls = this.tails.map((tail) => tail.puller.freshHead());
          const collected = collectWithTimeout(pulls, { clock, timeoutMs: pullIntervalMs });
          resolve(collected.then((heads) => ({ pulls, heads })));
        },
      };
    }
    this.#pollWaiters.syncs += 1;
    return this.#pollWaiters;
  }

  /** Calls `listener` whenever a partition has new events. Returns a function that unsubscribes. */
  onHeadChanged(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => {
      this.#listeners.delete(listener);
    };
  }

  #pullAll(): void {
    // A Sync that arrives from now on must wait for the next poll (P-101).
    const waiters = this.#pollWaiters;
    this.#pollWaiters = undefined;
    for (const tail of this.tails) {
      tail.puller.abandonStalledPull(this.#context.options.maxStalenessMs);
      if (waiters === undefined) tail.puller.request();
    }
    waiters?.pull();
    const { clock, options } = this.#context;
    this.#pollAtMs = clock.monotonicMs() + options.pullIntervalMs;
    this.#pullTimer = clock.setTimer(options.pullIntervalMs, () => {
      this.#pullAll();
    });
  }

  #notifyListeners(): void {
    for (const listener of this.#listeners) {
      listener();
    }
  }
}

/**
 * A timer this late shows that the process was stalled, so the store has not had its time. If
 * there is no result at all, the wait is then extended by the delay. Failing every Sync would make a
 * large fleet retry at once.
 */
const TIMER_LATE_MS = 50;
const EXTENSIONS_MAX = 3;

/**
 * Collects the results by index until all promises have settled or `timeoutMs` has elapsed.
 * Rejected and late promises are omitted.
 */
export async function collectWithTimeout<Value>(
  promises: readonly Promise<Value>[],
  { clock, timeoutMs }: { readonly clock: Clock; readonly timeoutMs: number },
): Promise<ReadonlyMap<number, Value>> {
  const results = new Map<number, Value>();
  let pendingCount = promises.length;
  if (pendingCount === 0) {
    return results;
  }
  await new Promise<void>((resolve) => {
    let extensions = 0;
    let timer = startTimer(timeoutMs);
    function startTimer(delayMs: number): Timer {
      const dueAtMs = clock.monotonicMs() + delayMs;
      return clock.setTimer(delayMs, () => {
        const lateMs = clock.monotonicMs() - dueAtMs;
        if (results.size > 0 || lateMs < TIMER_LATE_MS || ++extensions > EXTENSIONS_MAX) resolve();
        else timer = startTimer(Math.min(lateMs, timeoutMs));
      });
    }
    for (const [index, promise] of promises.entries()) {
      promise
        .then((value) => {
          results.set(index, value);
        })
        .catch(() => undefined)
        .finally(() => {
          pendingCount -= 1;
          if (pendingCount === 0) {
            timer.cancel();
            resolve();
          }
        });
    }
  });
  // Return a copy, so that a late result cannot change the map that the caller is using.
  return new Map(results);
}
