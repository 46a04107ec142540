import type { ServerHttp2Stream } from "node:http2";

import type { Clock } from "../../base/clock.ts";
import type { HeldBytes, Reservation, TransferOwner } from "./held-bytes.ts";
import { resetStream } from "./reset-stream.ts";

/*
 * Counts the bytes of each call's request and response while they are in transit (held-bytes.ts).
 *
 * Node accepts a whole response at once and reports only when all of it has been sent. For a 4 MB
 * page that may never happen, and a slow reader looks the same as a dead one. So a response is
 * written in chunks, each after the previous one has been sent. The remainder can then be counted
 * exactly and dropped immediately, and each sent chunk shows that the client is alive.
 */

/** The chunk size for responses, which matches the default HTTP/2 flow-control window. */
const CHUNK_BYTES = 64 * 1024;

/** The approximate memory overhead of a call whose request is incomplete, rounded up. */
const CALL_BYTES = 16 * 1024;

const EMPTY: Buffer = Buffer.alloc(0);

interface TransferContext {
  readonly heldBytes: HeldBytes;
  readonly clock: Clock;
}

type WriteCallback = (error?: Error | null) => void;
type Write = (bytes: Buffer, onWritten: WriteCallback) => boolean;
type Push = (bytes: Buffer | null, encoding?: BufferEncoding) => boolean;

// A handler can reach only the call's stream, so the transfer is stored on it. A property is
// cheaper than a WeakMap, which every garbage collection has to traverse.
const TRANSFER = Symbol("transfer");

/** The members of a stream that `Transfer` adds or replaces. */
interface CountedStream {
  [TRANSFER]?: Transfer;
  push: Push;
  write: Write;
}

/** Returns a stream's transfer, or undefined if the stream is not counted. */
export function transferOf(stream: object | undefined): Transfer | undefined {
  return (stream as CountedStream | undefined)?.[TRANSFER];
}

/**
 * Replaces a stream's `write`. Like `pushCounted`, it is shared by all streams, because closures
 * and listeners for each call would cost more than the counting.
 */
function writeCounted(this: object, message: Buffer, onWritten?: WriteCallback): boolean {
  transferOf(this)?.write(message, onWritten);
  return true;
}

/** Replaces a stream's `push`, which Node calls with the data received from the peer. */
function pushCounted(this: object, bytes: Buffer | null, encoding?: BufferEncoding): boolean {
  return transferOf(this)?.receive(bytes, encoding) ?? false;
}

/** Counts the bytes of one call: its request, and one response message at a time. */
export class Transfer {
  readonly #context: TransferContext;
  readonly #owner: TransferOwner;
  readonly #stream: ServerHttp2Stream;
  #request: Reservation | undefined;
  #isRequestComplete = false;
  #isProcessing = false;
  #reply: Reservation | undefined;
  /** The part of the response message that has not been passed to Node yet. */
  #unsent: Buffer = EMPTY;
  /** The stream's original methods. */
  #push: Push | undefined;
  #write: Write | undefined;

  constructor(context: TransferContext, owner: TransferOwner, stream: ServerHttp2Stream) {
    this.#context = context;
    this.#owner = owner;
    this.#stream = stream;
    (stream as CountedStream)[TRANSFER] = this;
    stream.on("close", () => {
      this.#releaseAll();
    });
  }

  /** Counts the request until its stream closes, or for as long as it is being processed. */
  countRequest(): void {
    const stream: CountedStream = this.#stream;
    this.#request = this.#hold(CALL_BYTES);
    this.#push = stream.push;
    stream.push = pushCounted;
  }

  /**
   * Switches to counting a stream of request messages. Only an incomplete message is then counted
   * and timed, so the stream may stay open and idle. Call it before any of the request is read.
   */
  countMessages(): void {
    const stream: CountedStream = this.#stream;
    this.#release(this.#request);
    stream.push = this.#push ?? stream.push;
    const frames = new MessageFrames();
    this.#stream.on("data", (chunk: Buffer) => {
      if (this.#stream.closed) return;
      frames.read(chunk);
      if (frames.partialBytes > chunk.length && this.#request !== undefined) {
        this.#context.heldBytes.grow(this.#request, chunk.length);
        return;
      }
      this.#release(this.#request);
      this.#request = frames.partialBytes === 0 ? undefined : this.#hold(frames.partialBytes);
    });
  }

  /** Counts data received from the peer. `null` marks the end of the request. */
  receive(bytes: Buffer | null, encoding: BufferEncoding | undefined): boolean {
    const { heldBytes } = this.#context;
    // A cancelled stream signals its end a second time, which must be ignored.
    if (this.#request !== undefined && !this.#isRequestComplete) {
      this.#isRequestComplete = bytes === null;
      if (bytes === null) heldBytes.markComplete(this.#request, CALL_BYTES);
      else heldBytes.grow(this.#request, bytes.length);
    }
    return this.#push?.call(this.#stream, bytes, encoding) ?? false;
  }

  /**
   * Keeps counting the request until `releaseRequest`, even if the peer cancels it, because the
   * handler still uses the memory.
   */
  retainRequest(): void {
    this.#isProcessing = true;
  }

  /** Stops counting the request. */
  releaseRequest(): void {
    this.#isProcessing = false;
    this.#release(this.#request);
  }

  /**
   * Counts a complete message of a request stream until the returned function is called. If the
   * message exceeds a limit, the stream is reset before this returns.
   */
  retainMessage(bytes: number): () => void {
    const reservation = this.#hold(bytes);
    this.#context.heldBytes.markComplete(reservation, 0);
    return () => {
      this.#release(reservation);
    };
  }

  /** Makes the stream write each message in chunks, and counts the unsent bytes. */
  countReply(): void {
    const stream: CountedStream = this.#stream;
    this.#write = stream.write;
    stream.write = writeCounted;
  }

  /**
   * Writes a message and calls `onWritten` once it is sent. Only then does grpc-js write the next.
   */
  write(message: Buffer, onWritten: WriteCallback | undefined): void {
    this.#unsent = message;
    this.#reply = this.#hold(message.length);
    this.#writeNext(this.#reply, onWritten);
  }

  /** Counts bytes that wait behind the response being written, until that response is sent. */
  countBacklog(bytes: number): void {
    if (this.#reply !== undefined) this.#context.heldBytes.grow(this.#reply, bytes);
  }

  #writeNext(
    reservation: Reservation,
    onWritten: WriteCallback | undefined,
    error?: Error | null,
  ): void {
    const stream = this.#stream;
    if (error || this.#unsent.length === 0 || stream.destroyed || stream.writableEnded) {
      this.#release(reservation);
      onWritten?.(error);
      return;
    }
    const isLast = this.#unsent.length <= CHUNK_BYTES;
    const chunk = isLast ? this.#unsent : this.#unsent.subarray(0, CHUNK_BYTES);
    this.#unsent = isLast ? EMPTY : this.#unsent.subarray(CHUNK_BYTES);
    this.#write?.call(stream, chunk, (failure) => {
      if (!isLast) this.#context.heldBytes.markSent(reservation, chunk.length);
      this.#writeNext(reservation, onWritten, failure);
    });
  }

  #hold(bytes: number): Reservation {
    return this.#context.heldBytes.hold(this.#owner, bytes, () => {
      this.#releaseAll();
      resetStream(this.#stream, this.#context.clock);
    });
  }

  #release(reservation: Reservation | undefined): void {
    if (reservation !== undefined) this.#context.heldBytes.release(reservation, this.#owner);
  }

  #releaseAll(): void {
    this.#unsent = EMPTY;
    if (!this.#isProcessing) this.#release(this.#request);
    this.#release(this.#reply);
  }
}

/** The length of a gRPC message's prefix: a compression flag and a 32-bit length. */
const PREFIX_BYTES = 5;

/** Follows the boundaries of gRPC messages in the bytes of a stream. */
class MessageFrames {
  /** The bytes received of the current message, including its prefix. It is 0 between messages. */
  partialBytes = 0;
  #length = 0;

  /** Advances over the next chunk of the stream. */
  read(chunk: Buffer): void {
    let at = 0;
    while (at < chunk.length) {
      let step = 1;
      if (this.partialBytes === 0) this.#length = 0;
      else if (this.partialBytes < PREFIX_BYTES)
        this.#length = this.#length * 256 + (chunk[at] ?? 0);
      else step = Math.min(chunk.length - at, PREFIX_BYTES + this.#length - this.partialBytes);
      at += step;
      this.partialBytes += step;
      if (this.partialBytes === PREFIX_BYTES + this.#length) this.partialBytes = 0;
    }
  }
}
