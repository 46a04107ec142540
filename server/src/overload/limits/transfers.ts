import type { ServerHttp2Stream } from "node:http2";

import type { Clock } from "../../base/clock.js";
import type { HeldBytes, HeldFor, Holding } from "./held-bytes.js";
import { MessageFrames } from "./message-frames.js";
import { resetStream } from "./reset-stream.js";

/*
 * Counts the bytes of each call's request and response while they are in transit (held-bytes.ts).
 *
 * Node accepts a whole response at once and reports only when all of it has been sent. For a 4 MB
 * page that may never happen, and a slow reader looks the same as a dead one. So a response is
 * written in chunks, each after the previous one has been sent. The remainder can then be counted
 * exactly and dropped immediately, and each sent chunk shows that the client is alive.
 */

/** The chunk size for responses, which matches the default HTTP/2 flow-control window. */
const PIECE_BYTES = 64 * 1024;

/** The approximate memory overhead of a call whose request is incomplete, rounded up. */
const CALL_BYTES = 16 * 1024;

const NOTHING: Buffer = Buffer.alloc(0);

/** The dependencies of `Transfer`. */
interface TransferParts {
  readonly held: HeldBytes;
  readonly clock: Clock;
}

type Written = (error?: Error | null) => void;
type Write = (bytes: Buffer, written: Written) => boolean;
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
function writeCounted(this: object, message: Buffer, written?: Written): boolean {
  transferOf(this)?.write(message, written);
  return true;
}

/** Replaces a stream's `push`, which Node calls with the data received from the peer. */
function pushCounted(this: object, bytes: Buffer | null, encoding?: BufferEncoding): boolean {
  return transferOf(this)?.receive(bytes, encoding) ?? false;
}

/** Counts the bytes of one call: its request, and one response message at a time. */
export class Transfer {
  readonly #parts: TransferParts;
  readonly #heldFor: HeldFor;
  readonly #stream: ServerHttp2Stream;
  #request: Holding | undefined;
  #isWhole = false;
  #isWorkedOn = false;
  #reply: Holding | undefined;
  /** The part of the response message that has not been passed to Node yet. */
  #rest: Buffer = NOTHING;
  /** The stream's original methods. */
  #push: Push | undefined;
  #write: Write | undefined;

  constructor(parts: TransferParts, heldFor: HeldFor, stream: ServerHttp2Stream) {
    this.#parts = parts;
    this.#heldFor = heldFor;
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
        this.#parts.held.grow(this.#request, chunk.length);
        return;
      }
      this.#release(this.#request);
      this.#request = frames.partialBytes === 0 ? undefined : this.#hold(frames.partialBytes);
    });
  }

  /** Counts data received from the peer. `null` marks the end of the request. */
  receive(bytes: Buffer | null, encoding: BufferEncoding | undefined): boolean {
    const { held } = this.#parts;
    // A cancelled stream signals its end a second time, which must be ignored.
    if (this.#request !== undefined && !this.#isWhole) {
      this.#isWhole = bytes === null;
      if (bytes === null) held.keep(this.#request, CALL_BYTES);
      else held.grow(this.#request, bytes.length);
    }
    return this.#push?.call(this.#stream, bytes, encoding) ?? false;
  }

  /**
   * Keeps counting the request until `finishRequest`, even if the peer cancels it, because the
   * handler still uses the memory.
   */
  workOnRequest(): void {
    this.#isWorkedOn = true;
  }

  /** Stops counting the request. */
  finishRequest(): void {
    this.#isWorkedOn = false;
    this.#release(this.#request);
  }

  /** Makes the stream write each message in chunks, and counts the unsent bytes. */
  countReply(): void {
    const stream: CountedStream = this.#stream;
    this.#write = stream.write;
    stream.write = writeCounted;
  }

  /**
   * Writes a message and calls `written` once it is sent. Only then does grpc-js write the next.
   */
  write(message: Buffer, written: Written | undefined): void {
    this.#rest = message;
    this.#reply = this.#hold(message.length);
    this.#writeNext(this.#reply, written);
  }

  /** Counts bytes that wait behind the response being written, until that response is sent. */
  countBacklog(bytes: number): void {
    if (this.#reply !== undefined) this.#parts.held.grow(this.#reply, bytes);
  }

  #writeNext(holding: Holding, written: Written | undefined, error?: Error | null): void {
    const stream = this.#stream;
    if (error || this.#rest.length === 0 || stream.destroyed || stream.writableEnded) {
      this.#release(holding);
      written?.(error);
      return;
    }
    const isLast = this.#rest.length <= PIECE_BYTES;
    const piece = isLast ? this.#rest : this.#rest.subarray(0, PIECE_BYTES);
    this.#rest = isLast ? NOTHING : this.#rest.subarray(PIECE_BYTES);
    this.#write?.call(stream, piece, (failure) => {
      if (!isLast) this.#parts.held.taken(holding, piece.length);
      this.#writeNext(holding, written, failure);
    });
  }

  #hold(bytes: number): Holding {
    return this.#parts.held.hold(this.#heldFor, bytes, () => {
      this.#releaseAll();
      resetStream(this.#stream, this.#parts.clock);
    });
  }

  #release(holding: Holding | undefined): void {
    if (holding !== undefined) this.#parts.held.release(holding, this.#heldFor);
  }

  #releaseAll(): void {
    this.#rest = NOTHING;
    if (!this.#isWorkedOn) this.#release(this.#request);
    this.#release(this.#reply);
  }
}
