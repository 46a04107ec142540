import type { Timer } from "../../base/clock.ts";
import type { Revision } from "../../session/revision.ts";
import { memoizingCodec } from "./memoizing-codec.ts";
import { StreamPacer } from "./stream-pacer.ts";
import {
  clientKey,
  type CloseCause,
  type WatcherIdentity,
  type WatcherState,
  type WatchSink,
  type WatchStart,
} from "./watcher-types.ts";
import { Watcher, type WatcherContext } from "./watcher.ts";

/** The authority instance has reached its limit of watch streams. */
export class TooManyWatchersError extends Error {
  override readonly name = "TooManyWatchersError";
}

/** The authority instance is shutting down and accepts no new streams. */
export class WatchDrainingError extends Error {
  override readonly name = "WatchDrainingError";
}

/** One watcher, as operators see it. */
interface WatcherSummary {
  /** The watcher's sequence number, in order of opening on this authority instance. */
  readonly number: number;
  readonly identity: WatcherIdentity;
  readonly state: WatcherState;
  /** The time since it opened, in ms. */
  readonly ageMs: number;
  /** For each partition, the revision up to which the client was sent all of its events. */
  readonly position: readonly Revision[];
  /** The number of events not yet sent, counting only partitions in the current generation. */
  readonly lagEvents: number;
}

/** Watcher counters since this authority instance started. */
interface WatcherCounters {
  opened: number;
  /** The number of streams rejected because of `watchersMax`. */
  refused: number;
  readonly closed: Record<CloseCause, number>;
}

// Successive multiples of the golden ratio, modulo 1, are spread more evenly than random numbers.
// They are used as jitter, so that streams that opened together do not reconnect together.
const GOLDEN_RATIO = 0.618_033_988_75;

/** The minimum time between two reports of a lost store to all watchers, in ms. */
const STORE_LOST_INTERVAL_MS = 1000;

/** The interval at which the connections of all watchers are checked for their age, in ms. */
const CONNECTION_CHECK_MS = 500;

/** Tracks an authority instance's watchers, to limit their number and drain them at shutdown. */
export class WatcherRegistry {
  readonly counters: WatcherCounters = {
    opened: 0,
    refused: 0,
    closed: { ended: 0, drained: 0, "too-slow": 0, behind: 0 },
  };
  readonly #context: WatcherContext & { readonly pacer: StreamPacer };
  readonly #watchers = new Map<Watcher, { readonly number: number; readonly openedAtMs: number }>();
  readonly #streaming = new Map<string, number>();
  #isDraining = false;
  #storeLostAtMs = -Infinity;
  #connectionTimer: Timer | undefined;
  #onEmpty: (() => void)[] = [];

  constructor(context: WatcherContext) {
    const { clock, codec, options } = context;
    const pacer = new StreamPacer(clock, options.streamsPerTurnMin, () => this.size);
    this.#context = { ...context, codec: memoizingCodec(codec), pacer };
  }

  get size(): number {
    return this.#watchers.size;
  }

  get capacity(): number {
    return this.#context.options.watchersMax;
  }

  /**
   * Notifies all watchers that this instance has lost the store (P-118). Their streams stay open,
   * so that they resume at once if no other instance has the store either.
   */
  reportStoreLost(): void {
    const nowMs = this.#context.clock.monotonicMs();
    if (nowMs - this.#storeLostAtMs < STORE_LOST_INTERVAL_MS) return;
    this.#storeLostAtMs = nowMs;
    for (const watcher of this.#watchers.keys()) watcher.reportStoreLost();
  }

  /** Throws if a new stream may not open. */
  admit(): void {
    if (this.#isDraining) {
      throw new WatchDrainingError(
        "Cannot open a watch stream: the authority instance is shutting down; retry on another",
      );
    }
    const { watchersMax } = this.#context.options;
    if (this.#watchers.size >= watchersMax) {
      this.counters.refused += 1;
      throw new TooManyWatchersError(
        "Too many watch streams on this authority instance: watchers_max allows " +
          `${watchersMax}; retry on another instance, or raise the limit`,
      );
    }
  }

  /** Serves one stream until it ends. Rejects as `admit` and `Watcher.run` do. */
  async serve(start: WatchStart, sink: WatchSink): Promise<CloseCause> {
    this.admit();
    const ageJitter = (this.counters.opened * GOLDEN_RATIO) % 1;
    const watcher = new Watcher(this.#context, { ...start, ageJitter }, sink);
    this.counters.opened += 1;
    const { opened: number } = this.counters;
    this.#watchers.set(watcher, { number, openedAtMs: this.#context.clock.monotonicMs() });
    const key = clientKey(start.identity);
    this.#streaming.set(key, (this.#streaming.get(key) ?? 0) + 1);
    this.#connectionTimer ??= this.#scheduleConnectionCheck();
    try {
      return await watcher.run();
    } finally {
      this.#remove(watcher);
    }
  }

  /**
   * True if the SDK client with this `clientKey` has an open stream on this authority instance.
   */
  isStreaming(key: string): boolean {
    return this.#streaming.has(key);
  }

  /**
   * Stops accepting watchers and asks the open ones to reconnect. Resolves when all have closed.
   * Those still open after `reconnectWithinMs` are closed by the server.
   */
  async drain(reconnectWithinMs: number): Promise<void> {
    this.#isDraining = true;
    for (const watcher of this.#watchers.keys()) {
      watcher.goaway(reconnectWithinMs);
    }
    if (this.#watchers.size > 0) {
      await new Promise<void>((resolve) => {
        this.#onEmpty.push(resolve);
      });
    }
  }

  /** Stops accepting watchers and closes the open ones immediately. */
  close(): void {
    this.#isDraining = true;
    for (const watcher of this.#watchers.keys()) {
      watcher.close("drained");
    }
  }

  /** Lists every watcher, for operators. */
  list(): readonly WatcherSummary[] {
    const nowMs = this.#context.clock.monotonicMs();
    return [...this.#watchers].map(([watcher, { number, openedAtMs }]) => ({
      number,
      identity: watcher.identity,
      state: watcher.state,
      ageMs: nowMs - openedAtMs,
      position: watcher.position,
      lagEvents: this.#context.hub.countEventsAfter(watcher.position),
    }));
  }

  #scheduleConnectionCheck(): Timer {
    return this.#context.clock.setTimer(CONNECTION_CHECK_MS, () => {
      this.#connectionTimer = this.#scheduleConnectionCheck();
      for (const watcher of this.#watchers.keys()) watcher.checkConnection();
    });
  }

  #remove(watcher: Watcher): void {
    const { state } = watcher;
    if (state.state === "closed") {
      this.counters.closed[state.cause] += 1;
    }
    this.#watchers.delete(watcher);
    const key = clientKey(watcher.identity);
    const left = (this.#streaming.get(key) ?? 1) - 1;
    if (left === 0) this.#streaming.delete(key);
    else this.#streaming.set(key, left);
    if (this.#watchers.size === 0) {
      this.#connectionTimer?.cancel();
      this.#connectionTimer = undefined;
      const waiting = this.#onEmpty;
      this.#onEmpty = [];
      for (const resolve of waiting) {
        resolve();
      }
    }
  }
}
