import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";

import { type Server, ServerCredentials } from "@grpc/grpc-js";

import { systemClock } from "../base/clock.js";
import { continueSmallBodies } from "../base/http-body.js";
import type { ListenAddress } from "../base/listen-address.js";
import { within } from "../base/within.js";
import { bind } from "../transport/bind.js";

/** A server on its address, `host:port`. Closing lets the requests under way finish. */
export interface Listener {
  readonly address: string;
  close(): Promise<void>;
}

/** The time that requests have to finish, in ms: several deadlines of a request to the authority. */
const DRAIN_MS = 5_000;
/** The connections held at once. A proxy needs one for each request under way. */
const CONNECTIONS_MAX = 10_000;

const HTTP_OPTIONS = {
  // More than nginx and Envoy take from a client.
  maxHeaderSize: 65_536,
  headersTimeout: 10_000,
  requestTimeout: 10_000,
  // By default Node enforces those two only every 30 s.
  connectionsCheckingInterval: 1000,
  // Longer than proxies keep a connection: one that the edge closes may be taken at that moment.
  keepAliveTimeout: 300_000,
};

/** Serves HTTP. Rejects where the address cannot be had. */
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
  // Node would drop those beyond a number without a word, and the proxy's own may be the last.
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

/** Serves gRPC. Rejects where the address cannot be had. */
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
