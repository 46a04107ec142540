import type { Clock, Timer } from "../../base/clock.ts";
import { RpcError } from "../../calls/status.ts";
import { STREAM_RETRY_MS } from "../../overload/limits/peer-stream-limit.ts";
import { type ItemStreamCall, ItemStream, type StreamTerms } from "./item-stream.ts";

/** The interval at which streams are checked for idleness and for a closing connection. */
const RETIRE_CHECK_MS = 1000;

/**
 * The streams of one method allowed per allowed connection. A client has one stream, or two while
 * one retires. The count is not per actual connection or address, because a proxy may carry a whole
 * fleet. It is per method, so that other streams cannot crowd out those for revocations.
 */
const STREAMS_PER_CONNECTION = 2;

interface RegistryOptions {
  readonly clock: Clock;
  readonly limits: { readonly connectionsMax: number; readonly connectionsPerCallerMax: number };
}

/** Tracks the open item streams: it limits their number, flushes and retires them. */
export class ItemStreamRegistry {
  readonly clock: Clock;
  readonly #limits: RegistryOptions["limits"];
  readonly #open = new Set<ItemStream>();
  /** The number of open streams by method, and by method and caller. */
  readonly #counts = new Map<string, number>();
  #unflushed: ItemStream[] = [];
  #timer: Timer | undefined;

  constructor({ clock, limits }: RegistryOptions) {
    this.clock = clock;
    this.#limits = limits;
  }

  /** Accepts a call and greets its client. Throws RATE_LIMITED if there are too many streams. */
  open(call: ItemStreamCall, terms: StreamTerms): ItemStream {
    const path = call.getPath();
    const callerStreams = this.#counts.get(`${path} ${terms.callerKey}`) ?? 0;
    requireBelow(callerStreams, "connections_per_caller_max", this.#limits.connectionsPerCallerMax);
    requireBelow(this.#counts.get(path) ?? 0, "connections_max", this.#limits.connectionsMax);
    const stream = new ItemStream(call, terms, this);
    this.#open.add(stream);
    this.#count(stream, 1);
    this.#timer ??= this.clock.setTimer(RETIRE_CHECK_MS, this.#retireDue);
    return stream;
  }

  /** Flushes a stream at the end of this turn of the event loop. */
  scheduleFlush(stream: ItemStream): void {
    if (this.#unflushed.push(stream) === 1) setImmediate(this.#flush);
  }

  /** Stops counting a stream that has ended. */
  remove(stream: ItemStream): void {
    this.#open.delete(stream);
    this.#count(stream, -1);
  }

  /** Retires all streams, and resolves when they have ended. */
  async drain(): Promise<void> {
    while (this.#open.size > 0) {
      for (const stream of this.#open) stream.retire();
      await Promise.all([...this.#open].map((stream) => stream.ended));
    }
  }

  /** Ends all streams immediately. */
  close(): void {
    for (const stream of this.#open) stream.abort();
  }

  #count({ path, callerKey }: ItemStream, change: number): void {
    for (const key of [path, `${path} ${callerKey}`]) {
      const count = (this.#counts.get(key) ?? 0) + change;
      if (count > 0) this.#counts.set(key, count);
      else this.#counts.delete(key);
    }
  }

  readonly #flush = (): void => {
    const streams = this.#unflushed;
    this.#unflushed = [];
    for (const stream of streams) stream.flush();
  };

  readonly #retireDue = (): void => {
    for (const stream of this.#open) stream.retireIfIdleOrClosing(RETIRE_CHECK_MS);
    this.#timer =
      this.#open.size > 0 ? this.clock.setTimer(RETIRE_CHECK_MS, this.#retireDue) : undefined;
  };
}

function requireBelow(open: number, limit: string, connectionsMax: number): void {
  const bound = connectionsMax * STREAMS_PER_CONNECTION;
  if (bound > 0 && open >= bound) {
    throw new RpcError(
      "RATE_LIMITED",
      `Too many streams of this method: ${bound} are open, the limit derived from ${limit}; ` +
        "close one and retry, or raise the limit",
      { metadata: { limit, bound: String(bound) }, retryAfterMs: STREAM_RETRY_MS },
    );
  }
}
