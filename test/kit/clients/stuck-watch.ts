import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  type IncomingHttpHeaders,
} from "node:http2";

import { grpcMessage } from "./http2-frames.js";

/** The options of a stuck watch. */
interface StuckWatchOptions {
  /** The bytes that the server may send before any is read. 0: not even the first message. */
  readonly windowBytes?: number;
  /** A WatchRevocationsRequest. @default an empty one */
  readonly request?: Uint8Array;
}

/**
 * A client that opens a stream and reads nothing of it, so that HTTP/2 flow control stops the
 * server. (A client of grpc-js takes everything off the socket, whether or not anybody reads.)
 */
export class StuckWatch {
  readonly #session: ClientHttp2Session;
  readonly #stream: ClientHttp2Stream;
  readonly #closed: Promise<void>;

  constructor(address: string, { windowBytes = 65_535, request }: StuckWatchOptions = {}) {
    const settings = { initialWindowSize: windowBytes };
    this.#session = connect(`http://${address}`, { settings });
    this.#session.on("error", () => undefined);
    this.#stream = this.#session.request({
      ":method": "POST",
      ":path": "/coatcheck.v1.RevocationService/WatchRevocations",
      "content-type": "application/grpc",
      te: "trailers",
    });
    this.#stream.on("error", () => undefined);
    this.#closed = new Promise((resolve) => {
      this.#stream.once("close", resolve);
    });
    this.#stream.end(grpcMessage(request ?? Buffer.alloc(0)));
  }

  /** Calls back when the server begins to answer. Headers pass whatever the window. */
  onResponse(listener: () => void): void {
    this.#stream.once("response", listener);
  }

  /** The HTTP/2 code that the server reset the stream with, once it has. */
  async resetCode(): Promise<number | undefined> {
    await this.#closed;
    return this.#stream.rstCode;
  }

  /** Starts to read, and gives the status that the stream ends with. */
  async status(): Promise<string> {
    const trailers = new Promise<string>((resolve) => {
      this.#stream.once("trailers", (headers: IncomingHttpHeaders) => {
        resolve(String(headers["grpc-status"]));
      });
    });
    this.#stream.resume();
    return await trailers;
  }

  close(): void {
    this.#session.destroy();
  }
}
