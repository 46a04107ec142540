import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";

import { type Server, ServerCredentials } from "@grpc/grpc-js";

import { systemClock } from "../base/clock.js";
import { continueSmallBodies } from "../base/http-body.js";
import type { ListenAddress } from "../base/listen-address.js";
import { within } from "../base/within.js";
import { bind } from "../transport/bind.js";

/** A running server and its `host:port`. Closing it lets requests in flight finish. */
export interface Listener {
  readonly address: string;
  close(): Promise<void>;
}

/**
 * The time that requests in flight get to finish at shutdown, in ms. It covers several calls to the
 * authority.
 */
const DRAIN_MS = 5_000;
/** The maximum number of open connections. A proxy needs one for each request in flight. */
const CONNECTIONS_MAX = 10_000;

const HTTP_OPTIONS = {
  // This is more than nginx and Envoy accept from a client.
  maxHeaderSize: 65_536,
  headersTimeout: 10_000,
  requestTimeout: 10_000,
  // By default, Node checks the two timeouts above only every 30 s.
  connectionsCheckingInterval: 1000,
  // Let the proxy close idle connections first, so that it never reuses one that the edge is
  // closing.
  keepAliveTimeout: 300_000,
};

/** Starts the HTTP listener. Rejects if it cannot bind the address. */
export async function listenHttp(
  answer: RequestListener,
  { host, port }: ListenAddress,
): Promise<Listener> {
  const server = createServer(HTTP_OPTIONS, (request, response) => {
    if (!server.listening) response.setHeader("connection", "close");
    answer(request, response);
  });
  continueSmallBodies(server);
  server.maxConnections = CONNECTIONS_MAX;
  // By default Node silently drops headers beyond a limit, and the proxy's own headers may come
  // last.
  server.maxHeadersCount = 0;
  await once(server.listen(port, host), "listening");
  return {
    address: `${host.includes(":") ? `[${host}]` : host}:${(server.address() as AddressInfo).port}`,
    async close() {
      await drain((done) => server.close(done));
      server.closeAllConnections();
    },
  };
}

/** Starts the gRPC listener. Rejects if it cannot bind the address. */
export async function listenGrpc(server: Server, listen: ListenAddress): Promise<Listener> {
  const { address } = await bind(server, listen, ServerCredentials.createInsecure());
  return {
    address,
    async close() {
      await drain(server.tryShutdown.bind(server));
      server.forceShutdown();
    },
  };
}

async function drain(stop: (done: () => void) => void): Promise<void> {
  await within(systemClock.monotonicMs() + DRAIN_MS, new Promise<void>(stop));
}
