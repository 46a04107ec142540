import { connect, type Socket } from "node:net";

import { PREFACE } from "../../test/kit/clients/http2-frames.ts";

// A minimal HTTP/2 (RFC 9113) client for unary calls to one method. ghz, grpc-js and node:http2
// spend about as much CPU on a call as the server, so on the same machine they cannot saturate it,
// let alone overload it. This client decodes no headers and no messages. A call succeeds if a
// message arrives, and the authority's counters show whether the result was correct.

const FRAME = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, windowUpdate: 8 };
const FLAG = { endStream: 1, ack: 1, endHeaders: 4 };
const HEADER_BYTES = 9;
const INITIAL_WINDOW = 65_535;
const RECEIVE_WINDOW = 1 << 30;
const FIRST_DYNAMIC_INDEX = 62;

const SETTING_BYTES = 6;
const MAX_CONCURRENT_STREAMS = 3;

/** The default of `streams_per_connection_max`, which is assumed until the server's SETTINGS. */
const STREAMS_MAX = 256;
/** Open calls fail if the socket is idle for this long. */
const IDLE_TIMEOUT_MS = 60_000;

type OnEnd = (hasResponse: boolean) => void;

/** One plaintext connection, for requests below 16 kB and replies below 64 kB. */
export class LeanConnection {
  /** Resolves when the server's first bytes arrive, or the connection closes. */
  readonly ready: Promise<unknown>;
  readonly #socket: Socket;
  readonly #openCalls = new Map<number, { hasResponse: boolean; onEnd: OnEnd }>();
  readonly #queuedCalls: { streamId: number; body: Buffer }[] = [];
  readonly #indexedHeaders: Buffer;
  #headers: Buffer;
  #unread: Buffer = Buffer.alloc(0);
  #unsent: Buffer[] = [];
  #sendWindow = INITIAL_WINDOW;
  #receivedBytes = 0;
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
      timeout: IDLE_TIMEOUT_MS,
    })
      .on("data", this.#read.bind(this))
      .on("timeout", this.close.bind(this))
      .on("error", this.close.bind(this))
      .on("close", () => {
        for (const { onEnd } of this.#openCalls.values()) onEnd(false);
        this.#openCalls.clear();
      });
    this.ready = new Promise((resolve) =>
      this.#socket.once("data", resolve).once("close", resolve),
    );
    this.#socket.write(PREFACE);
    this.#write([FRAME.settings, 0, 0], Buffer.alloc(0));
    this.#sendWindowUpdate(RECEIVE_WINDOW);
  }

  /** Starts a call with a length-prefixed message. Returns false if no stream is available. */
  call(body: Buffer, onEnd: OnEnd): boolean {
    if (this.#openCalls.size >= this.#streamsMax || this.#socket.destroyed) return false;
    const streamId = this.#nextStreamId;
    this.#nextStreamId += 2;
    this.#openCalls.set(streamId, { hasResponse: false, onEnd });
    this.#queuedCalls.push({ streamId, body });
    this.#sendWaiting();
    return true;
  }

  close(): void {
    this.#socket.destroy();
  }

  #sendWaiting(): void {
    for (
      let next = this.#queuedCalls[0];
      next && next.body.length <= this.#sendWindow;
      next = this.#queuedCalls[0]
    ) {
      this.#queuedCalls.shift();
      this.#sendWindow -= next.body.length;
      this.#write([FRAME.headers, FLAG.endHeaders, next.streamId], this.#headers);
      this.#write([FRAME.data, FLAG.endStream, next.streamId], next.body);
      this.#headers = this.#indexedHeaders;
    }
  }

  #sendWindowUpdate(bytes: number): void {
    const increment = Buffer.alloc(4);
    increment.writeUInt32BE(bytes);
    this.#write([FRAME.windowUpdate, 0, 0], increment);
  }

  #write([type, flags, streamId]: readonly [number, number, number], payload: Buffer): void {
    const header = Buffer.allocUnsafe(HEADER_BYTES);
    header.writeUIntBE(payload.length, 0, 3);
    header[3] = type;
    header[4] = flags;
    header.writeUInt32BE(streamId, 5);
    if (this.#unsent.length === 0) process.nextTick(this.#flush);
    this.#unsent.push(header, payload);
  }

  readonly #flush = (): void => {
    this.#socket.write(Buffer.concat(this.#unsent));
    this.#unsent = [];
  };

  #read(chunk: Buffer): void {
    let bytes = this.#unread.length === 0 ? chunk : Buffer.concat([this.#unread, chunk]);
    while (bytes.length >= HEADER_BYTES) {
      const end = HEADER_BYTES + bytes.readUIntBE(0, 3);
      if (end > bytes.length) break;
      if (bytes.readUInt32BE(5) === 0) this.#onConnectionFrame(bytes.subarray(0, end));
      else this.#onStreamFrame(bytes.subarray(0, end));
      bytes = bytes.subarray(end);
    }
    this.#unread = bytes;
    if (this.#receivedBytes > RECEIVE_WINDOW / 2) {
      this.#sendWindowUpdate(this.#receivedBytes);
      this.#receivedBytes = 0;
    }
  }

  #onConnectionFrame(frame: Buffer): void {
    const type = frame[3];
    if (type === FRAME.windowUpdate) {
      this.#sendWindow += frame.readUInt32BE(HEADER_BYTES);
      this.#sendWaiting();
    } else if (frame[4] !== FLAG.ack) {
      if (type === FRAME.settings) this.#onSettings(frame);
      if (type === FRAME.ping) this.#write([type, FLAG.ack, 0], frame.subarray(HEADER_BYTES));
    }
  }

  #onSettings(frame: Buffer): void {
    for (let at = HEADER_BYTES; at < frame.length; at += SETTING_BYTES) {
      if (frame.readUInt16BE(at) === MAX_CONCURRENT_STREAMS) {
        this.#streamsMax = frame.readUInt32BE(at + 2);
      }
    }
    this.#write([FRAME.settings, FLAG.ack, 0], Buffer.alloc(0));
  }

  #onStreamFrame(frame: Buffer): void {
    const type = frame[3];
    const streamId = frame.readUInt32BE(5);
    const call = this.#openCalls.get(streamId);
    if (call === undefined) return;
    if (type === FRAME.data && frame.length > HEADER_BYTES) {
      this.#receivedBytes += frame.length - HEADER_BYTES;
      call.hasResponse = true;
    }
    const isTrailers = type === FRAME.headers && (frame.readUInt8(4) & FLAG.endStream) !== 0;
    if (isTrailers || type === FRAME.reset) {
      this.#openCalls.delete(streamId);
      call.onEnd(isTrailers && call.hasResponse);
    }
  }
}
