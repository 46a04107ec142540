import type { RequestListener } from "node:http";
import type { Socket } from "node:net";

import type { Server } from "@grpc/grpc-js";

import type { ListenAddress } from "../base/address.ts";
import { systemClock, waitWithDeadline } from "../base/clock.ts";
import { bind, serverCredentials } from "../transport/bind.ts";
import type { CertificateFiles } from "../transport/certificate-files.ts";
import { HttpListener, type Listener } from "../transport/http-listener.ts";

/**
 * The time that requests in flight get to finish at shutdown, in ms. It covers several calls to the
 * authority.
 */
const DRAIN_MS = 5_000;
/** The maximum number of open connections. A proxy needs one for each request in flight. */
const CONNECTIONS_MAX = 10_000;

const LIMITS = {
  // This is more than nginx and Envoy accept from a client.
  maxHeaderSize: 65_536,
  handshakeTimeout: 10_000,
  headersTimeout: 10_000,
  requestTimeout: 10_000,
  // By default, Node checks the last two timeouts only every 30 s.
  connectionsCheckingInterval: 1000,
  // Let the proxy close idle connections first, so that it never reuses one that the edge is
  // closing.
  keepAliveTimeout: 300_000,
};

/** Starts an HTTP listener, with TLS if it has certificates. Rejects if it cannot bind the address. */
export async function listenHttp(
  onRequest: RequestListener,
  listen: ListenAddress,
  certificates?: CertificateFiles,
): Promise<Listener> {
  const listener = new HttpListener({ limits: LIMITS, certificates, drainMs: DRAIN_MS });
  const { server } = listener;
  // After the certificates change, each older connection ends with its next response, so that the
  // proxy and the edge verify each other again.
  const verifiedWith = new WeakMap<Socket, unknown>();
  server.on("secureConnection", (socket: Socket) =>
    verifiedWith.set(socket, certificates?.current),
  );
  server.on("request", (request, response) => {
    const isOutdated = verifiedWith.get(request.socket) !== certificates?.current;
    if (isOutdated || !server.listening) response.setHeader("connection", "close");
    onRequest(request, response);
  });
  server.maxConnections = CONNECTIONS_MAX;
  // By default Node silently drops headers beyond a limit, and the proxy's own headers may come
  // last.
  server.maxHeadersCount = 0;
  await listener.listen(listen);
  return listener;
}

/** Starts the gRPC listener, with TLS if it has certificates. Rejects if it cannot bind. */
export async function listenGrpc(
  server: Server,
  listen: ListenAddress,
  certificates?: CertificateFiles,
): Promise<Listener> {
  const { address } = await bind(server, listen, serverCredentials(certificates));
  return {
    address,
    async close() {
      const drained = new Promise<void>((resolve) => {
        server.tryShutdown(() => {
          resolve();
        });
      });
      await waitWithDeadline(systemClock.monotonicMs() + DRAIN_MS, drained);
      server.forceShutdown();
    },
  };
}
