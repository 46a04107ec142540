import { once } from "node:events";
import { createServer, type Server } from "node:http";
import { createServer as createTlsServer, type ServerOptions } from "node:https";
import type { AddressInfo, Socket } from "node:net";

import { formatAddress, type ListenAddress } from "../base/address.ts";
import { systemClock, waitWithDeadline } from "../base/clock.ts";
import type { CertificateFiles } from "./certificate-files.ts";
import { isDeclaredTooLarge } from "./http-body.ts";

/** A running server of any protocol. */
export interface Listener {
  /** The bound address, `host:port`. */
  readonly address: string;
  close(): Promise<void>;
}

interface HttpListenerOptions {
  /** Node's size limits and timeouts. */
  readonly limits: ServerOptions;
  /** If set, the listener uses TLS and follows the files. Otherwise it serves plaintext. */
  readonly certificates?: CertificateFiles | undefined;
  /** The time that requests in flight get to finish when the listener closes. The default is none. */
  readonly drainMs?: number;
}

/** An HTTP server. Add a request handler to `server`, and call `listen`. */
export class HttpListener implements Listener {
  readonly server: Server;
  address = "";
  readonly #drainMs: number | undefined;
  /** The TCP sockets. Node's `closeAllConnections` misses those that are in a TLS handshake. */
  readonly #sockets = new Set<Socket>();

  constructor({ limits, certificates, drainMs }: HttpListenerOptions) {
    const server = certificates ? createHttpsServer(limits, certificates) : createServer(limits);
    this.server = server;
    this.#drainMs = drainMs;
    server.on("connection", (socket: Socket) => {
      this.#sockets.add(socket.once("close", () => this.#sockets.delete(socket)));
    });
    // Node would answer `Expect: 100-continue` with an invitation to send a body of any size.
    server.on("checkContinue", (request, response) => {
      if (!isDeclaredTooLarge(request)) response.writeContinue();
      server.emit("request", request, response);
    });
  }

  /** Rejects with Node's error if it cannot bind the address. */
  async listen({ host, port }: ListenAddress): Promise<void> {
    await once(this.server.listen({ host, port }), "listening");
    this.address = formatAddress({ host, port: (this.server.address() as AddressInfo).port });
  }

  async close(): Promise<void> {
    const closed = new Promise<void>((resolve) => this.server.once("close", resolve).close());
    if (this.#drainMs !== undefined) {
      await waitWithDeadline(systemClock.monotonicMs() + this.#drainMs, closed);
    }
    for (const socket of this.#sockets) socket.destroy();
    await closed;
  }
}

function createHttpsServer(limits: ServerOptions, certificates: CertificateFiles): Server {
  const { isMutual, listeners } = certificates;
  const server = createTlsServer({
    ...limits,
    requestCert: isMutual,
    rejectUnauthorized: isMutual,
  });
  function applyCertificates(): void {
    const { cert, key, ca } = certificates.current;
    // This replaces all options, so it must repeat the minimum version.
    server.setSecureContext({ cert, key, ca, minVersion: "TLSv1.2" });
  }
  applyCertificates();
  listeners.add(applyCertificates);
  return server.on("close", () => listeners.delete(applyCertificates));
}
