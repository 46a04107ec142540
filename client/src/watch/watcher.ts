import type { SessionAuthorityError } from "../base/errors.ts";
import type { ReaderSink } from "./log-reader.ts";
import type { ExpiredEvent, WatchEvent } from "./watch-event.ts";
import type { WatchLag } from "./watch-lag.ts";

/** The stream is closed once this many events await the consumer. One message can add 800 more. */
const BUFFERED_MAX = 1_024;

type AnyEvent = WatchEvent | ExpiredEvent;
type Step = IteratorResult<AnyEvent, undefined>;

interface Reader {
  start(): void;
  stop(): void;
  /** Ends any work that outlasts `stop`. */
  close?(): void;
}

/**
 * The iterator that `watch` returns. It is not a generator, because a generator's `return` would
 * wait for a pending `next`, which can take for ever.
 *
 * The log itself is the queue of a slow consumer. When the buffer is full, the stream is closed, and
 * it is reopened once the buffer is empty. Pausing the stream instead would make the authority drop
 * it, and could fill the flow-control window of the connection that the cache's stream shares.
 */
export class Watcher implements AsyncIterableIterator<AnyEvent> {
  readonly #reader: Reader;
  readonly #signals: readonly AbortSignal[];
  readonly #lag: WatchLag;
  #buffer: AnyEvent[] = [];
  /** The calls of `next` that wait for an event. */
  #waiters: (() => void)[] = [];
  #failure: SessionAuthorityError | undefined;
  #isDone = false;

  /** Each of the `signals` ends the iteration. Nothing happens before the first `next`. */
  constructor(
    createReader: (sink: ReaderSink<AnyEvent>) => Reader,
    signals: readonly AbortSignal[],
    lag: WatchLag,
  ) {
    this.#lag = lag;
    this.#signals = signals;
    this.#reader = createReader({
      deliver: (events) => {
        this.#add(events);
      },
      fail: (error) => {
        this.#failure = error;
        this.#wake();
      },
    });
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async next(): Promise<Step> {
    if (this.#signals.some(({ aborted }) => aborted)) this.#end();
    while (!this.#isDone) {
      const value = this.#buffer.shift();
      if (value !== undefined) {
        this.#lag.onBusy(this, () => [value, ...this.#buffer]);
        return { done: false, value };
      }
      this.#lag.onIdle(this);
      if (this.#failure !== undefined) {
        this.#end();
        throw this.#failure;
      }
      await new Promise<void>((resolve) => {
        this.#waiters.push(resolve);
        // Adding the same listener again has no effect.
        for (const signal of this.#signals) signal.addEventListener("abort", this.#end);
        this.#reader.start();
      });
    }
    return { done: true, value: undefined };
  }

  return(): Promise<Step> {
    this.#end();
    return Promise.resolve({ done: true, value: undefined });
  }

  #add(events: readonly AnyEvent[]): void {
    for (const event of events) {
      // Any later event has a newer checkpoint.
      if (this.#buffer.at(-1)?.kind === "progress") this.#buffer.pop();
      this.#buffer.push(event);
    }
    if (this.#buffer.length >= BUFFERED_MAX) this.#reader.stop();
    this.#wake();
  }

  #wake(): void {
    const waiters = this.#waiters;
    this.#waiters = [];
    for (const wake of waiters) wake();
  }

  readonly #end = (): void => {
    this.#isDone = true;
    this.#buffer = [];
    this.#lag.onIdle(this);
    this.#reader.stop();
    this.#reader.close?.();
    for (const signal of this.#signals) signal.removeEventListener("abort", this.#end);
    this.#wake();
  };
}
