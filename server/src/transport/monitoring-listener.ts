import type { IncomingMessage, RequestListener } from "node:http";
import type { Socket } from "node:net";

import { formatAddress, type ListenAddress } from "../base/address.ts";
import type { CertificateFiles } from "./certificate-files.ts";
import { endWithoutReading, isChunked, isDeclaredTooLarge } from "./http-body.ts";
import { HttpListener, type Listener } from "./http-listener.ts";

/** The time limit for sending a request, which normally fits in one packet. */
const REQUEST_TIMEOUT_MS = 5000;

const LIMITS = {
  maxHeaderSize: 8192,
  headersTimeout: REQUEST_TIMEOUT_MS,
  requestTimeout: REQUEST_TIMEOUT_MS,
  connectionsCheckingInterval: REQUEST_TIMEOUT_MS,
  // Longer than the usual scrape interval.
  keepAliveTimeout: 65_000,
};

export interface MonitoringListenerOptions {
  readonly listen: ListenAddress;
  /** What is served, phrased to follow "Cannot serve". */
  readonly purpose: string;
  /** The variable or option that sets the address, for error messages. */
  readonly setting?: string | undefined;
  /** The maximum number of open connections. A further one replaces the oldest idle connection. */
  readonly connectionsMax: number;
  /** If set, the listener uses TLS. They must include the client CAs. */
  readonly certificates?: CertificateFiles | undefined;
}

/**
 * Starts a listener for requests without a body, such as scrapes and health checks. It does not
 * keep the process alive. Rejects if it cannot bind the address.
 */
export async function startMonitoringListener(
  { listen, purpose, setting, connectionsMax, certificates }: MonitoringListenerOptions,
  onRequest: RequestListener,
): Promise<Listener> {
  if (certificates?.isMutual === false) {
    throw new Error(`Cannot serve ${purpose} over TLS without a client CA`);
  }
  const listener = new HttpListener({ limits: LIMITS, certificates });
  const { server } = listener;
  const connections = new OpenConnections(connectionsMax);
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
  // A failure to accept a connection must not stop the process that is being monitored.
  server.on("error", () => undefined);
  await listener.listen(listen).catch((error: unknown) => {
    const { code = "unknown error" } = error as NodeJS.ErrnoException;
    const why = code === "EADDRINUSE" ? "the port is already in use" : "binding the address failed";
    const where = setting === undefined ? "" : ` in ${setting}`;
    throw new Error(
      `Cannot serve ${purpose} on ${formatAddress(listen)}: ${why} (${code}); choose another address${where}`,
    );
  });
  server.unref();
  return listener;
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
}
