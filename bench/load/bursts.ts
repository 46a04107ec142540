import { once } from "node:events";
import { connect as connectHttp2 } from "node:http2";
import { connect } from "node:net";

import type { Bench } from "../runner/scenario.ts";

/*
 * Sends requests in bursts, and starts a burst when all responses to the last one have arrived. A
 * server's CPU time per request depends on how many requests it finds each time it wakes up. With
 * bursts, that number is the same for a fast and a slow server.
 */

export const BURST_SIZE = 32;

export type RequestHeaders = Readonly<Record<string, string>>;

/** Sends a burst, and resolves with the number of successful responses. */
export type Burst = () => Promise<number>;

/** Connects to a server. The requests use the given sets of headers in turn. */
export type Connect = (
  bench: Bench,
  origin: string,
  users: readonly RequestHeaders[],
) => Promise<Burst>;

/** Uses HTTP/1.1, with one connection for each request of a burst. */
export function overHttp(line: string, common: RequestHeaders): Connect {
  return async (bench, origin, users) => {
    const { hostname, port, host } = new URL(origin);
    const requests = users.map((user) => {
      const headers = Object.entries({ host, ...common, ...user }).map((pair) => pair.join(": "));
      return Buffer.from([`${line} HTTP/1.1`, ...headers, "", ""].join("\r\n"));
    });
    const sockets = Array.from({ length: BURST_SIZE }, () =>
      connect({ host: hostname, port: Number(port), noDelay: true }),
    );
    await Promise.all(sockets.map((socket) => once(socket, "connect")));
    const counter = new BurstCounter(requests);
    for (const socket of sockets) {
      bench.defer(() => socket.destroy());
      socket.on("error", counter.fail).on("end", counter.fail);
      socket.on("data", (bytes: Buffer) => {
        // The rest of a chunked response can arrive separately.
        const start = bytes.indexOf("HTTP/1.1 ");
        if (start >= 0) counter.record(bytes.toString("latin1", start + 9, start + 12) === "200");
      });
    }
    return () => counter.send((request, index) => sockets[index]?.write(request));
  };
}

/** Uses gRPC calls with an empty message, on one connection. */
export function overGrpc(path: string): Connect {
  return async (bench, origin, users) => {
    const session = connectHttp2(origin);
    bench.defer(session.destroy.bind(session));
    await once(session, "connect");
    const common = { ":method": "POST", ":path": path, "content-type": "application/grpc" };
    const counter = new BurstCounter(
      users.map((user) => ({ ...common, te: "trailers", "user-agent": "grpc-go/1.70.0", ...user })),
    );
    session.on("error", counter.fail);
    const message = Buffer.alloc(5);
    return () =>
      counter.send((headers) => {
        let isOk = false;
        const call = session.request(headers).on("error", counter.fail);
        call.on("trailers", (trailers: RequestHeaders) => (isOk = trailers["grpc-status"] === "0"));
        call.on("close", () => {
          counter.record(isOk);
        });
        call.resume().end(message);
      });
  };
}

/** Takes the requests in turn, and counts the responses of the current burst. */
class BurstCounter<Request> {
  readonly #requests: readonly Request[];
  #sent = 0;
  #open = 0;
  #successes = 0;
  #error: Error | undefined;
  #settle: (() => void) | undefined;

  constructor(requests: readonly Request[]) {
    this.#requests = requests;
  }

  async send(write: (request: Request, index: number) => unknown): Promise<number> {
    if (this.#error === undefined) {
      [this.#open, this.#successes] = [BURST_SIZE, 0];
      for (let index = 0; index < BURST_SIZE; index += 1, this.#sent += 1)
        write(this.#requests[this.#sent % this.#requests.length] as Request, index);
      await new Promise<void>((resolve) => (this.#settle = resolve));
    }
    if (this.#error !== undefined) throw this.#error;
    return this.#successes;
  }

  record(isSuccess: boolean): void {
    this.#successes += Number(isSuccess);
    this.#open -= 1;
    if (this.#open === 0) this.#settle?.();
  }

  readonly fail = (error = new Error("The server closed a connection")): void => {
    this.#error = error;
    this.#settle?.();
  };
}
