import type { ServerHttp2Stream } from "node:http2";

import type { Clock } from "../base/clock.js";
import type { HeldBytes, HeldFor, Holding } from "./held-bytes.js";
import { resetStream } from "./reset-stream.js";

/*
 * Counts the request and the reply of each call as they come and go (held-bytes.ts).
 *
 * Node takes a reply whole and says when all of it has gone, which of a page of 4 MB may be
 * never, and a reader that is slow looks the same as one that is not there. So a reply is
 * given to Node in pieces, each when the one before has gone: what is left is counted to the
 * byte and dropped at once, and each piece that goes is a sign of life.
 */

/** A reply is written in pieces of this size: as much as HTTP/2 sends before a reader answers. */
const PIECE_BYTES = 64 * 1024;

/** The memory that a call takes until its request is whole, beside its bytes, rounded up. */
const CALL_BYTES = 16 * 1024;

const NOTHING: Buffer = Buffer.alloc(0);

/** The parts that transfers are counted with. */
interface TransferParts {
  readonly held: HeldBytes;
  readonly clock: Clock;
}

type Written = (error?: Error | null) => void;
type Write = (bytes: Buffer, written: Written) => boolean;
type Push = (bytes: Buffer | null, encoding?: BufferEncoding) => boolean;

// The stream of a call is all that its handler can find. A property of it costs less at each
// call than a WeakMap, which every collection of garbage has to go through.
const TRANSFER = Symbol("transfer");

/** A stream, as far as counting changes it. */
interface CountedStream {
  [TRANSFER]?: Transfer;
  push: Push;
  write: Write;
}

/** Returns the transfer of a stream; undefined where none is counted. */
export function transferOf(stream: object | undefined): Transfer | undefined {
  return (stream as CountedStream | undefined)?.[TRANSFER];
}

/**
 * Takes the place of a stream's own `write`. One function for all streams, as the next: closures
 * and listeners for each call cost more than the counting.
 */
function writeCounted(this: object, message: Buffer, written?: Written): boolean {
  transferOf(this)?.write(message, written);
  return true;
}

/** Takes the place of a stream's own `push`, by which Node hands it what its peer sends. */
function pushCounted(this: object, bytes: Buffer | null, encoding?: BufferEncoding): boolean {
  return transferOf(this)?.receive(bytes, encoding) ?? false;
}

/** Counts the bytes of one call: its request, and one message of its reply at a time. */
export class Transfer {
  readonly #parts: TransferParts;
  readonly #heldFor: HeldFor;
  readonly #stream: ServerHttp2Stream;
  #request: Holding | undefined;
  #isWhole = false;
  #isWorkedOn = false;
  #reply: Holding | undefined;
  /** The part of the reply's message that Node has not been given yet. */
  #rest: Buffer = NOTHING;
  /** The stream's own methods. */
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

  /** Counts the request until its stream closes, and while it is worked on. */
  countRequest(): void {
    const stream: CountedStream = this.#stream;
    this.#request = this.#hold(CALL_BYTES);
    this.#push = stream.push;
    stream.push = pushCounted;
  }

  /** Takes in what a peer has sent; null: the request is whole. */
  receive(bytes: Buffer | null, encoding: BufferEncoding | undefined): boolean {
    const { held } = this.#parts;
    // A cancelled stream ends a second time.
    if (this.#request !== undefined && !this.#isWhole) {
      this.#isWhole = bytes === null;
      if (bytes === null) held.keep(this.#request, CALL_BYTES);
      else held.grow(this.#request, bytes.length);
    }
    return this.#push?.call(this.#stream, bytes, encoding) ?? false;
  }

  /**
   * Counts the request until `finishRequest`, also where its peer has cancelled it meanwhile: the
   * memory is in use all the same.
   */
  workOnRequest(): void {
    this.#isWorkedOn = true;
  }

  /** Ends counting the request. */
  finishRequest(): void {
    this.#isWorkedOn = false;
    this.#release(this.#request);
  }

  /** Has the stream write each message in pieces, and counts what has not gone. */
  countReply(): void {
    const stream: CountedStream = this.#stream;
    this.#write = stream.write;
    stream.write = writeCounted;
  }

  /** Writes a message, and tells when all of it has gone. grpc-js writes the next one after that. */
  write(message: Buffer, written: Written | undefined): void {
    this.#rest = message;
    this.#reply = this.#hold(message.length);
    this.#writeNext(this.#reply, written);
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
