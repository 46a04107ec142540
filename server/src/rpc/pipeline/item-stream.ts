import type { ServerDuplexStream } from "@grpc/grpc-js";

import type { Clock } from "../../base/clock.ts";
import { RpcError, toServiceError } from "../../calls/status.ts";
import { resetIfStuck } from "../../overload/limits/reset-stream.ts";
import { type Transfer, transferOf } from "../../overload/limits/transfers.ts";
import { type CallStream, http2StreamOf } from "../../transport/internals/grpc-call.ts";
import { encodeStreamResponse, type ItemResult } from "../wire/item-results.ts";

/*
 * Sends the results of one item stream, and ends the call (P-120).
 *
 * One response is written at a time. Results that become ready meanwhile wait here, stay
 * outstanding and count as held bytes. A client that does not read therefore reaches the limit on
 * outstanding items, and `transfer_wait_max` resets its stream.
 *
 * A stream ends only after every accepted item has its result, unless the client cancels it.
 */

/** The maximum number of outstanding items on a stream, and thus the maximum credit. */
export const OUTSTANDING_ITEMS_MAX = 256;

/** The maximum size of the results in one response, unless a single result is larger. */
const RESPONSE_BYTES_MAX = 256 * 1024;

/** The credit keeps a stream's results within this size, below every limit on held bytes. */
const OUTSTANDING_BYTES_MAX = 8 * 1024 * 1024;

/** The credit of connections that have carried large results. It outlasts a replaced stream. */
const creditLimits = new WeakMap<object, number>();

/** A request message this small, such as a renewal, takes less memory than counting it would. */
const UNCOUNTED_BYTES_MAX = 32;

/** A stream retires after this time without items, before proxies time it out (nginx: 60 s). */
const IDLE_TIMEOUT_MS = 30_000;

/** The time that a client has to half-close a retiring stream. */
const HALF_CLOSE_GRACE_MS = 1000;

/** A bidirectional call whose messages grpc-js neither decodes nor encodes. */
export type ItemStreamCall = ServerDuplexStream<Buffer, Buffer>;

/** What a stream needs from the registry of open streams. */
interface StreamOwner {
  readonly clock: Clock;
  /** Calls the stream's `flush` at the end of this turn of the event loop. */
  readonly scheduleFlush: (stream: ItemStream) => void;
  readonly remove: (stream: ItemStream) => void;
}

/** What distinguishes a stream from the others of its registry. */
export interface StreamTerms {
  /** The key under which limits count the stream's caller. */
  readonly callerKey: string;
  /** Returns the stream's credit, an integer from 1 to 256. It is called for every response. */
  readonly creditOf: (stream: ItemStream) => number;
}

/** The sending side of one open stream. */
export class ItemStream {
  /** The key under which limits count the stream's caller. */
  readonly callerKey: string;
  /** The gRPC path of the stream's method. */
  readonly path: string;
  /** The stream's HTTP/2 session. */
  readonly connection: object | undefined;
  /** Resolves when the stream has ended. */
  readonly ended: Promise<void>;
  /** The number of accepted items whose results have not been written. */
  outstanding = 0;
  readonly #call: ItemStreamCall;
  readonly #owner: StreamOwner;
  readonly #creditOf: StreamTerms["creditOf"];
  readonly #http2Stream: CallStream | undefined;
  readonly #bufferedBytesTracker: Transfer | undefined;
  #queuedResults: ItemResult[] = [];
  #queuedBytes = 0;
  /** True if a response must be sent even without results: the greeting, or `retiring`. */
  #mustSendResponse = true;
  #isFlushScheduled = false;
  #isWriting = false;
  #isRetiring = false;
  #idleMs = 0;
  /** The status to end with, once the stream accepts no more items. */
  #finalStatus: RpcError | "ok" | undefined;
  #onEnded: (() => void) | undefined;

  constructor(call: ItemStreamCall, { callerKey, creditOf }: StreamTerms, owner: StreamOwner) {
    this.callerKey = callerKey;
    this.path = call.getPath();
    this.#creditOf = creditOf;
    this.#call = call;
    this.#owner = owner;
    this.#http2Stream = http2StreamOf(call);
    this.connection = this.#http2Stream?.session;
    this.#bufferedBytesTracker = transferOf(this.#http2Stream);
    this.#bufferedBytesTracker?.countMessages();
    ({ promise: this.ended, resolve: this.#onEnded } = Promise.withResolvers());
    call.once("cancelled", () => {
      this.#markEnded();
    });
    this.#scheduleFlush();
  }

  /** False once the stream is ending. Items that still arrive are not processed. */
  get isAccepting(): boolean {
    return this.#finalStatus === undefined;
  }

  /** Counts newly arrived items as outstanding. Each of them needs one `send`. */
  acceptItems(count: number): void {
    this.outstanding += count;
    if (count > 0) this.#idleMs = 0;
  }

  /** Counts a request message as held until the result is called. See `Transfer.retainMessage`. */
  retainMessage(bytes: number): (() => void) | undefined {
    if (bytes <= UNCOUNTED_BYTES_MAX) return undefined;
    return this.#bufferedBytesTracker?.retainMessage(bytes);
  }

  /** True once the client has cancelled the stream, or a limit has reset it. */
  get isCancelled(): boolean {
    return this.#call.cancelled || this.#http2Stream?.closed === true;
  }

  /** Queues a result for the next response. */
  send(result: ItemResult): void {
    if (this.#onEnded === undefined) return;
    const credit = Math.floor(OUTSTANDING_BYTES_MAX / result.bytes.length);
    if (credit < OUTSTANDING_ITEMS_MAX)
      creditLimits.set(this.connection ?? this, this.#limit(credit));
    this.#queuedResults.push(result);
    this.#queuedBytes += result.bytes.length;
    if (this.#isWriting) this.#bufferedBytesTracker?.countBacklog(result.bytes.length);
    else this.#scheduleFlush();
  }

  /** Retires the stream if it is idle or if its connection accepts no new streams. */
  retireIfIdleOrClosing(sinceLastCheckMs: number): void {
    if (this.outstanding === 0) this.#idleMs += sinceLastCheckMs;
    if (this.#idleMs >= IDLE_TIMEOUT_MS || this.#isConnectionClosing()) this.retire();
  }

  /** Asks the client to half-close the stream, and ends the stream if the client does not. */
  retire(): void {
    if (this.#isRetiring || !this.isAccepting) return;
    this.#isRetiring = true;
    this.#mustSendResponse = true;
    this.#scheduleFlush();
    this.#owner.clock.setTimer(HALF_CLOSE_GRACE_MS, () => {
      this.finish(drainingError());
    });
  }

  /** Stops accepting items, and ends the stream after the outstanding results. */
  finish(status: RpcError | "ok"): void {
    this.#finalStatus ??= status;
    this.#scheduleFlush();
  }

  /** Ends the stream without waiting for outstanding items. */
  abort(): void {
    this.#end(drainingError());
  }

  /** Writes the queued results, and ends a finishing stream that has none outstanding. */
  flush(): void {
    this.#isFlushScheduled = false;
    if (this.#isWriting || this.#onEnded === undefined) return;
    if (this.#queuedResults.length > 0 || this.#mustSendResponse) this.#write();
    else if (this.#finalStatus !== undefined && this.outstanding === 0)
      this.#end(this.#finalStatus);
  }

  #write(): void {
    const results = this.#takeResults();
    this.outstanding -= results.length;
    this.#mustSendResponse = false;
    this.#isWriting = true;
    const credit = this.#limit(this.#creditOf(this));
    const response = encodeStreamResponse(results, credit, this.#isRetiring);
    this.#call.write(response, this.#onWritten);
    if (this.#queuedBytes > 0) this.#bufferedBytesTracker?.countBacklog(this.#queuedBytes);
  }

  #limit(credit: number): number {
    return Math.min(credit, creditLimits.get(this.connection ?? this) ?? credit);
  }

  readonly #onWritten = (): void => {
    this.#isWriting = false;
    if (this.#queuedResults.length > 0 || this.#mustSendResponse || !this.isAccepting)
      this.#scheduleFlush();
  };

  /** Removes as many queued results as fit into one response. */
  #takeResults(): ItemResult[] {
    const results = this.#queuedResults;
    let count = results.length;
    let remainingBytes = 0;
    while (count > 1 && this.#queuedBytes - remainingBytes > RESPONSE_BYTES_MAX) {
      count -= 1;
      remainingBytes += results[count]?.bytes.length ?? 0;
    }
    this.#queuedResults = results.splice(count);
    this.#queuedBytes = remainingBytes;
    return results;
  }

  #scheduleFlush(): void {
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    this.#owner.scheduleFlush(this);
  }

  #isConnectionClosing(): boolean {
    return this.connection !== undefined && Reflect.get(this.connection, "closed") === true;
  }

  #end(status: RpcError | "ok"): void {
    if (this.#onEnded === undefined) return;
    this.#markEnded();
    endCall(this.#call, status, this.#owner.clock);
  }

  #markEnded(): void {
    if (this.#onEnded === undefined) return;
    this.#finalStatus ??= "ok";
    this.#queuedResults = [];
    this.#onEnded();
    this.#onEnded = undefined;
    this.#owner.remove(this);
  }
}

/** Sends a call's final status. */
export function endCall(call: ItemStreamCall, status: RpcError | "ok", clock: Clock): void {
  if (call.cancelled) return;
  if (status === "ok") call.end();
  else call.emit("error", toServiceError(status));
  resetIfStuck(call, clock);
}

function drainingError(): RpcError {
  return new RpcError(
    "DRAINING",
    "The authority instance is shutting down, or the stream was idle or reached its maximum " +
      "age; send the items without a result on a new stream",
  );
}
