import { once } from "node:events";
import { createServer, type RequestListener, type Server as HttpServer } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo, Socket } from "node:net";

import { type Server, ServerCredentials } from "@grpc/grpc-js";

import type { ListenAddress } from "../base/address.js";
import { systemClock, waitWithDeadline } from "../base/clock.js";
import { bind } from "../transport/bind.js";
import type { CertificateFiles } from "../transport/certificate-files.js";
import { continueSmallBodies } from "../transport/http-body.js";
import { followCertificates } from "../transport/internals/grpc-tls.js";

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

/** Starts an HTTP listener, with TLS if it has certificates. Rejects if it cannot bind the address. */
export async function listenHttp(
  answer: RequestListener,
  { host, port }: ListenAddress,
  certificates?: CertificateFiles,
): Promise<Listener> {
  const server = certificates ? createHttpsServer(certificates) : createServer(HTTP_OPTIONS);
  server.on("request", (request, response) => {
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

/**
 * Creates a server that follows the certificate files. After a change, each older connection ends
 * with its next response, so that the proxy and the edge verify each other again.
 */
function createHttpsServer(certificates: CertificateFiles): HttpServer {
  const server = createTlsServer({
    ...HTTP_OPTIONS,
    handshakeTimeout: HTTP_OPTIONS.headersTimeout,
    requestCert: certificates.isMutual,
    rejectUnauthorized: certificates.isMutual,
  });
  let current = new WeakSet<Socket>();
  const release = followCertificates(certificates, (context) => {
    server.setSecureContext(context);
    current = new WeakSet();
  });
  return server
    .on("secureConnection", (socket) => current.add(socket))
    .on("request", (request, response) => {
      if (!current.has(request.socket)) response.setHeader("connection", "close");
    })
    .on("close", release);
}

/** Starts the gRPC listener, with TLS if it has certificates. Rejects if it cannot bind. */
export async function listenGrpc(
  server: Server,
  listen: ListenAddress,
  certificates?: CertificateFiles,
): Promise<Listener> {
  const credentials = certificates?.credentials ?? ServerCredentials.createInsecure();
  const { address } = await bind(server, listen, credentials);
  return {
    address,
    async close() {
      await drain(server.tryShutdown.bind(server));
      server.forceShutdown();
    },
  };
}

async function drain(stop: (done: () => void) => void): Promise<void> {
  await waitWithDeadline(systemClock.monotonicMs() + DRAIN_MS, new Promise<void>(stop));
}
