import type { Clock, Timer } from "../../base/clock.js";
import { STREAM_RETRY_MS } from "../../overload/limits/peer-stream-limit.js";
import { RpcError } from "../wire/status.js";
import { type ValidationCall, ValidationStream } from "./validation-stream.js";

/** The interval at which streams are checked for idleness and for a closing connection. */
const RETIRE_CHECK_MS = 1000;

/**
 * The streams allowed per allowed connection. A client has one stream, or two while one retires.
 * The count is not per actual connection or address, because a proxy may carry a whole fleet.
 */
const STREAMS_PER_CONNECTION = 2;

interface RegistryOptions {
  readonly clock: Clock;
  readonly limits: { readonly connectionsMax: number; readonly connectionsPerCallerMax: number };
  /** Returns a stream's credit, an integer from 1 to 256. It is called for every response. */
  readonly credit: (stream: ValidationStream) => number;
}

/**
 * Tracks the open StreamValidations calls: it limits their number, and flushes and retires them.
 */
export class ValidationStreamRegistry {
  readonly clock: Clock;
  readonly itemCreditOf: RegistryOptions["credit"];
  readonly #limits: RegistryOptions["limits"];
  readonly #open = new Set<ValidationStream>();
  readonly #openByCaller = new Map<string, number>();
  #unflushed: ValidationStream[] = [];
  #timer: Timer | undefined;

  constructor({ clock, limits, credit }: RegistryOptions) {
    this.clock = clock;
    this.itemCreditOf = credit;
    this.#limits = limits;
  }

  /** Accepts a call and greets its client. Throws RATE_LIMITED if there are too many streams. */
  open(call: ValidationCall, callerKey: string): ValidationStream {
    const callerStreams = this.#openByCaller.get(callerKey) ?? 0;
    requireBelow(callerStreams, "connections_per_caller_max", this.#limits.connectionsPerCallerMax);
    requireBelow(this.#open.size, "connections_max", this.#limits.connectionsMax);
    const stream = new ValidationStream(call, callerKey, this);
    this.#open.add(stream);
    this.#openByCaller.set(callerKey, callerStreams + 1);
    this.#timer ??= this.clock.setTimer(RETIRE_CHECK_MS, this.#retireDue);
    return stream;
  }

  /**
   * Flushes a stream at the end of this turn of the event loop.
   *
   * @public Called through the `StreamOwner` interface.
   */
  scheduleFlush(stream: ValidationStream): void {
    if (this.#unflushed.push(stream) === 1) setImmediate(this.#flush);
  }

  /**
   * Stops counting a stream that has ended.
   *
   * @public Called through the `StreamOwner` interface.
   */
  remove(stream: ValidationStream): void {
    this.#open.delete(stream);
    const left = (this.#openByCaller.get(stream.callerKey) ?? 0) - 1;
    if (left > 0) this.#openByCaller.set(stream.callerKey, left);
    else this.#openByCaller.delete(stream.callerKey);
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
      `Too many validation streams: ${bound} are open, the limit derived from ${limit}; ` +
        "close one and retry, or raise the limit",
      { metadata: { limit, bound: String(bound) }, retryAfterMs: STREAM_RETRY_MS },
    );
  }
}
