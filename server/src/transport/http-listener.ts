import { createServer, type IncomingMessage, type RequestListener, type Server } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { Socket } from "node:net";
import type { SecureContextOptions } from "node:tls";

import { formatAddress, type ListenAddress } from "../base/address.js";
import {
  continueSmallBodies,
  endWithoutReading,
  isChunked,
  isDeclaredTooLarge,
} from "./http-body.js";

/*
 * A small, bounded HTTP listener for requests without a body, such as scrapes and health checks.
 */

/** The time limit for sending a request, which normally fits in one packet. */
const REQUEST_TIMEOUT_MS = 5000;

const HTTP_OPTIONS = {
  maxHeaderSize: 8192,
  headersTimeout: REQUEST_TIMEOUT_MS,
  requestTimeout: REQUEST_TIMEOUT_MS,
  connectionsCheckingInterval: REQUEST_TIMEOUT_MS,
  // Longer than the usual scrape interval.
  keepAliveTimeout: 65_000,
};

/** The options of a listener. */
export interface HttpListenerOptions {
  readonly listen: ListenAddress;
  /** What is served, phrased to follow "Cannot serve". */
  readonly purpose: string;
  /** The variable or option that sets the address, for error messages. */
  readonly setting?: string | undefined;
  /** The maximum number of open connections. A further one replaces the oldest idle connection. */
  readonly connectionsMax: number;
  /**
   * Calls `apply` with the certificates, immediately and after each change, and returns a function
   * that unsubscribes. If set, the listener uses mutual TLS. Otherwise it serves plaintext.
   */
  readonly followCertificates?:
    ((apply: (certificates: SecureContextOptions) => void) => () => void) | undefined;
}

/** A running listener. It does not keep the process alive. */
export interface HttpListener {
  /** The address, `host:port`. */
  readonly address: string;
  close(): Promise<void>;
}

/** Starts a listener. Rejects if it cannot bind the address. */
export async function startHttpListener(
  options: HttpListenerOptions,
  onRequest: RequestListener,
): Promise<HttpListener> {
  const { server, release } = createListener(options);
  continueSmallBodies(server);
  const connections = new OpenConnections(options.connectionsMax);
  server.on("connection", (socket: Socket) => {
    connections.add(socket);
  });
  server.on("request", (request, response) => {
    // No request needs a body, so one of unknown length is refused like a large one.
    if (isDeclaredTooLarge(request) || isChunked(request)) {
      endWithoutReading(response.writeHead(413, { connection: "close", "content-length": 0 }), "");
      return;
    }
    request.resume();
    onRequest(request, response);
    if (!response.writableEnded) response.once("close", connections.protect(request));
  });
  const port = await listenOn(server, options);
  return {
    address: formatAddress({ host: options.listen.host, port }),
    close: async () => {
      release();
      const closed = new Promise((resolve) => server.close(resolve));
      connections.destroyAll();
      await closed;
    },
  };
}

/**
 * Limits the number of connections. Node's `maxConnections` refuses the newest connection, so a few
 * idle ones would lock out Prometheus or a kubelet.
 */
class OpenConnections {
  readonly #max: number;
  /** The TCP sockets, oldest first, each with its number of pending responses. */
  readonly #open = new Map<Socket, { pending: number }>();

  constructor(max: number) {
    this.#max = max;
  }

  add(socket: Socket): void {
    this.#open.set(socket, { pending: 0 });
    socket.once("close", () => this.#open.delete(socket));
    if (this.#open.size <= this.#max) return;
    const [idle = socket] = [...this.#open].find(([, { pending }]) => pending === 0) ?? [];
    this.#open.delete(idle);
    idle.destroy();
  }

  /** Keeps the connection of a request from being replaced, until the result is called. */
  protect({ socket: { remoteAddress, remotePort } }: IncomingMessage): () => void {
    // With TLS, the request's socket is a wrapper, so the TCP socket is found by its peer.
    const [, state = { pending: 0 }] =
      [...this.#open].find(
        ([socket]) => socket.remoteAddress === remoteAddress && socket.remotePort === remotePort,
      ) ?? [];
    state.pending += 1;
    return () => {
      state.pending -= 1;
    };
  }

  destroyAll(): void {
    for (const socket of this.#open.keys()) socket.destroy();
  }
}

function createListener({ followCertificates }: HttpListenerOptions): {
  readonly server: Server;
  readonly release: () => void;
} {
  if (followCertificates === undefined) {
    return { server: createServer(HTTP_OPTIONS), release: () => undefined };
  }
  const tls = { requestCert: true, rejectUnauthorized: true, minVersion: "TLSv1.2" } as const;
  const server = createTlsServer({ ...HTTP_OPTIONS, ...tls });
  const release = followCertificates((certificates) => {
    // `setSecureContext` replaces all options, so the minimum version has to be set again.
    server.setSecureContext({ ...certificates, minVersion: tls.minVersion });
  });
  return { server, release };
}

async function listenOn(
  server: Server,
  { listen, purpose, setting }: HttpListenerOptions,
): Promise<number> {
  return await new Promise<number>((resolve, reject) => {
    server.once("error", ({ code = "unknown error" }: NodeJS.ErrnoException) => {
      const why =
        code === "EADDRINUSE" ? "the port is already in use" : "binding the address failed";
      const where = setting === undefined ? "" : ` in ${setting}`;
      reject(
        new Error(
          `Cannot serve ${purpose} on ${formatAddress(listen)}: ${why} (${code}); choose another address${where}`,
        ),
      );
    });
    server.listen({ host: listen.host, port: listen.port }, () => {
      server.unref();
      const address = server.address();
      resolve(typeof address === "object" && address !== null ? address.port : listen.port);
    });
  });
}
