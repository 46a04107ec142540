import { connect, type Socket } from "node:net";

import { PREFACE } from "../../test/kit/clients/http2-frames.js";

/*
 * The least of HTTP/2 (RFC 9113) that makes unary calls to one method. ghz, grpc-js and node:http2
 * spend about as much on a call as the server does, so on the same machine none of them can find
 * its limit, let alone offer three times that. This reads no header and no message: a call counts
 * as answered if a message came, and the authority's counters say whether it was the right one.
 */

const FRAME = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, windowUpdate: 8 };
const FLAG = { endStream: 1, ack: 1, endHeaders: 4 };
const HEAD_BYTES = 9;
const FIRST_WINDOW = 65_535;
const RECEIVE_WINDOW = 1 << 30;
const FIRST_DYNAMIC_INDEX = 62;

const SETTING_BYTES = 6;
const MAX_CONCURRENT_STREAMS = 3;

/** The default of `streams_per_connection_max`, which is assumed until the server's SETTINGS. */
const STREAMS_MAX = 256;
/** The silence after which the open calls have failed. */
const SILENCE_MS = 60_000;

type OnEnd = (isAnswered: boolean) => void;

/** One plaintext connection, for requests below 16 kB and replies below 64 kB. */
export class LeanConnection {
  /** Settles when the server has spoken, or the connection has ended. */
  readonly greeted: Promise<unknown>;
  readonly #socket: Socket;
  readonly #open = new Map<number, { isAnswered: boolean; onEnd: OnEnd }>();
  readonly #waiting: { streamId: number; body: Buffer }[] = [];
  readonly #indexedHeaders: Buffer;
  #headers: Buffer;
  #unread: Buffer = Buffer.alloc(0);
  #unsent: Buffer[] = [];
  #sendWindow = FIRST_WINDOW;
  #received = 0;
  #nextStreamId = 1;
  #streamsMax = STREAMS_MAX;

  constructor(address: string, path: string, deadlineMs: number) {
    const headers = Object.entries({
      ":method": "POST",
      ":scheme": "http",
      ":path": path,
      ":authority": address,
      "content-type": "application/grpc",
      te: "trailers",
      "grpc-timeout": `${deadlineMs}m`,
    });
    // HPACK (RFC 7541): the first call enters the headers in the table, the others refer to them.
    this.#headers = Buffer.from(
      headers.flatMap((pair) => [
        0x40,
        ...pair.flatMap((text) => [text.length, ...Buffer.from(text)]),
      ]),
    );
    this.#indexedHeaders = Buffer.from(
      headers.map((_pair, at) => 0x80 | (FIRST_DYNAMIC_INDEX + at)),
    ).reverse();

    const { hostname, port } = new URL(`http://${address}`);
    this.#socket = connect({
      host: hostname,
      port: Number(port),
      noDelay: true,
      timeout: SILENCE_MS,
    })
      .on("data", this.#read.bind(this))
      .on("timeout", this.close.bind(this))
      .on("error", this.close.bind(this))
      .on("close", () => {
        for (const { onEnd } of this.#open.values()) onEnd(false);
        this.#open.clear();
      });
    this.greeted = new Promise((resolve) =>
      this.#socket.once("data", resolve).once("close", resolve),
    );
    this.#socket.write(PREFACE);
    this.#write([FRAME.settings, 0, 0], Buffer.alloc(0));
    this.#grant(RECEIVE_WINDOW);
  }

  /** Begins a call with a length-prefixed message. False if there is no stream for it. */
  call(body: Buffer, onEnd: OnEnd): boolean {
    if (this.#open.size >= this.#streamsMax || this.#socket.destroyed) return false;
    const streamId = this.#nextStreamId;
    this.#nextStreamId += 2;
    this.#open.set(streamId, { isAnswered: false, onEnd });
    this.#waiting.push({ streamId, body });
    this.#sendWaiting();
    return true;
  }

  close(): void {
    this.#socket.destroy();
  }

  #sendWaiting(): void {
    for (
      let next = this.#waiting[0];
      next && next.body.length <= this.#sendWindow;
      next = this.#waiting[0]
    ) {
      this.#waiting.shift();
      this.#sendWindow -= next.body.length;
      this.#write([FRAME.headers, FLAG.endHeaders, next.streamId], this.#headers);
      this.#write([FRAME.data, FLAG.endStream, next.streamId], next.body);
      this.#headers = this.#indexedHeaders;
    }
  }

  #grant(bytes: number): void {
    const increment = Buffer.alloc(4);
    increment.writeUInt32BE(bytes);
    this.#write([FRAME.windowUpdate, 0, 0], increment);
  }

  #write([type, flags, streamId]: readonly [number, number, number], payload: Buffer): void {
    const head = Buffer.allocUnsafe(HEAD_BYTES);
    head.writeUIntBE(payload.length, 0, 3);
    head[3] = type;
    head[4] = flags;
    head.writeUInt32BE(streamId, 5);
    if (this.#unsent.length === 0) process.nextTick(this.#flush);
    this.#unsent.push(head, payload);
  }

  readonly #flush = (): void => {
    this.#socket.write(Buffer.concat(this.#unsent));
    this.#unsent = [];
  };

  #read(chunk: Buffer): void {
    let bytes = this.#unread.length === 0 ? chunk : Buffer.concat([this.#unread, chunk]);
    while (bytes.length >= HEAD_BYTES) {
      const end = HEAD_BYTES + bytes.readUIntBE(0, 3);
      if (end > bytes.length) break;
      if (bytes.readUInt32BE(5) === 0) this.#onConnectionFrame(bytes.subarray(0, end));
      else this.#onStreamFrame(bytes.subarray(0, end));
      bytes = bytes.subarray(end);
    }
    this.#unread = bytes;
    if (this.#received > RECEIVE_WINDOW / 2) {
      this.#grant(this.#received);
      this.#received = 0;
    }
  }

  #onConnectionFrame(frame: Buffer): void {
    const type = frame[3];
    if (type === FRAME.windowUpdate) {
      this.#sendWindow += frame.readUInt32BE(HEAD_BYTES);
      this.#sendWaiting();
    } else if (frame[4] !== FLAG.ack) {
      if (type === FRAME.settings) this.#onSettings(frame);
      if (type === FRAME.ping) this.#write([type, FLAG.ack, 0], frame.subarray(HEAD_BYTES));
    }
  }

  #onSettings(frame: Buffer): void {
    for (let at = HEAD_BYTES; at < frame.length; at += SETTING_BYTES) {
      if (frame.readUInt16BE(at) === MAX_CONCURRENT_STREAMS) {
        this.#streamsMax = frame.readUInt32BE(at + 2);
      }
    }
    this.#write([FRAME.settings, FLAG.ack, 0], Buffer.alloc(0));
  }

  #onStreamFrame(frame: Buffer): void {
    const type = frame[3];
    const streamId = frame.readUInt32BE(5);
    const call = this.#open.get(streamId);
    if (call === undefined) return;
    if (type === FRAME.data && frame.length > HEAD_BYTES) {
      this.#received += frame.length - HEAD_BYTES;
      call.isAnswered = true;
    }
    const isTrailers = type === FRAME.headers && (frame.readUInt8(4) & FLAG.endStream) !== 0;
    if (isTrailers || type === FRAME.reset) {
      this.#open.delete(streamId);
      call.onEnd(isTrailers && call.isAnswered);
    }
  }
}
