import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  type IncomingHttpHeaders,
} from "node:http2";

import { grpcMessage } from "./http2-frames.ts";

interface StuckWatchOptions {
  /** The flow-control window. 0 blocks even the first message. */
  readonly windowBytes?: number;
  /** A WatchRevocationsRequest. @default an empty one */
  readonly request?: Uint8Array;
}

/**
 * A client that opens a watch stream and never reads it, so that HTTP/2 flow control blocks the
 * server. A grpc-js client would drain the socket even if the application did not read.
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

  /** Calls `listener` when the response headers arrive. Flow control does not apply to them. */
  onResponse(listener: () => void): void {
    this.#stream.once("response", listener);
  }

  /** Waits until the stream closes, and returns its RST_STREAM code. */
  async resetCode(): Promise<number | undefined> {
    await this.#closed;
    return this.#stream.rstCode;
  }

  /** Reads the stream to its end, and returns its gRPC status. */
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
