import {
  createServer,
  type IncomingMessage,
  type RequestListener,
  type Server,
  type ServerResponse,
} from "node:http";
import { createServer as createTlsServer, type Server as TlsServer } from "node:https";
import type { SecureContextOptions } from "node:tls";

import { traceOf } from "../base/error-trace.js";
import {
  continueSmallBodies,
  endUnread,
  isChunked,
  isDeclaredTooLarge,
} from "../base/http-body.js";
import type { Log } from "../base/log.js";
import type { Metrics } from "./exposition.js";

/*
 * Serves the metrics to Prometheus over HTTP, on a single path. Concurrent requests share one
 * collection and get the same text, so a flood of requests does not multiply the load on the store
 * (S-40).
 *
 * If a collection fails, the response has only a status code. The error's message is neither
 * returned nor logged, because it could contain a secret (S-44).
 */

const PATH = "/metrics";
const CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8";

/**
 * The maximum number of open connections. Prometheus needs one, and the rest allow manual requests.
 */
const CONNECTIONS_MAX = 16;
/** The maximum size of a request's headers, in bytes. A scrape sends only a few. */
const HEADER_BYTES_MAX = 8192;
/** The time limit for sending a request, which normally fits in one packet. */
const REQUEST_TIMEOUT_MS = 5000;
/** The idle timeout of a connection. It is longer than the usual scrape interval. */
const KEEP_ALIVE_MS = 65_000;

/** The options of a listener. */
interface MetricsServerOptions {
  readonly metrics: Metrics;
  readonly listen: { readonly host: string; readonly port: number };
  readonly log: Log;
  /**
   * Calls `apply` with the certificates, immediately and after each change, and returns a function
   * that unsubscribes. If set, the listener uses mutual TLS. Otherwise it serves plaintext.
   */
  readonly followCertificates?:
    ((apply: (certificates: SecureContextOptions) => void) => () => void) | undefined;
}

/** A running listener. */
export interface MetricsServer {
  /** The address, `host:port`. */
  readonly address: string;
  close(): Promise<void>;
}

/** Starts the metrics listener. Rejects if it cannot bind the address. */
export async function startMetricsServer(options: MetricsServerOptions): Promise<MetricsServer> {
  const { metrics, listen, log } = options;
  const scrape = sharedScrape(metrics, log);
  const { server, release } = createListener(options, (request, response) => {
    answer(request, response, scrape);
  });
  continueSmallBodies(server);
  server.maxConnections = CONNECTIONS_MAX;
  const port = await listenOn(server, listen);
  const name = listen.host.includes(":") ? `[${listen.host}]` : listen.host;
  return {
    address: `${name}:${port}`,
    close: async () => {
      release();
      const closed = new Promise<void>((resolve) => {
        server.close(() => {
          resolve();
        });
      });
      server.closeAllConnections();
      await closed;
      await metrics.close();
    },
  };
}

const HTTP_OPTIONS = {
  maxHeaderSize: HEADER_BYTES_MAX,
  headersTimeout: REQUEST_TIMEOUT_MS,
  requestTimeout: REQUEST_TIMEOUT_MS,
  keepAliveTimeout: KEEP_ALIVE_MS,
};

function createListener(
  { followCertificates }: MetricsServerOptions,
  onRequest: RequestListener,
): { readonly server: Server | TlsServer; readonly release: () => void } {
  if (followCertificates === undefined) {
    return { server: createServer(HTTP_OPTIONS, onRequest), release: () => undefined };
  }
  const tls = { requestCert: true, rejectUnauthorized: true, minVersion: "TLSv1.2" } as const;
  const server = createTlsServer({ ...HTTP_OPTIONS, ...tls }, onRequest);
  const release = followCertificates((certificates) => {
    // `setSecureContext` replaces all options, so the minimum version has to be set again.
    server.setSecureContext({ ...certificates, minVersion: tls.minVersion });
  });
  return { server, release };
}

type Scrape = () => Promise<string | undefined>;

/**
 * Returns a function whose concurrent calls share one scrape. It resolves to undefined on failure.
 */
function sharedScrape(metrics: Metrics, log: Log): Scrape {
  let underway: Promise<string | undefined> | undefined;
  return async () => {
    underway ??= metrics
      .scrape()
      .catch((error: unknown) => {
        log.error(
          { at: traceOf(error) },
          "collecting the metrics failed, so the scrape gets HTTP status 500",
        );
        return undefined;
      })
      .finally(() => {
        underway = undefined;
      });
    return await underway;
  };
}

function answer(request: IncomingMessage, response: ServerResponse, scrape: Scrape): void {
  // A scrape has no body, so one of unknown length is refused like a large one.
  if (isDeclaredTooLarge(request) || isChunked(request)) {
    endUnread(response.writeHead(413, { connection: "close", "content-length": 0 }), "");
    return;
  }
  request.resume();
  if (request.url?.split("?", 1)[0] !== PATH) {
    response.writeHead(404).end();
    return;
  }
  if (request.method !== "GET" && request.method !== "HEAD") {
    response.writeHead(405, { allow: "GET, HEAD" }).end();
    return;
  }
  scrape()
    .then((text) => {
      if (text === undefined) {
        response.writeHead(500).end();
      } else {
        response.writeHead(200, { "content-type": CONTENT_TYPE }).end(text);
      }
    })
    .catch(() => {
      response.destroy();
    });
}

async function listenOn(
  server: Server | TlsServer,
  { host, port }: MetricsServerOptions["listen"],
): Promise<number> {
  return await new Promise<number>((resolve, reject) => {
    server.once("error", ({ code = "unknown error" }: NodeJS.ErrnoException) => {
      const why =
        code === "EADDRINUSE" ? "the port is already in use" : "binding the address failed";
      reject(
        new Error(
          `Cannot serve metrics on ${host}:${port}: ${why} (${code}); choose another address`,
        ),
      );
    });
    server.listen({ host, port }, () => {
      // The metrics listener must not keep the process alive.
      server.unref();
      const address = server.address();
      resolve(typeof address === "object" && address !== null ? address.port : port);
    });
  });
}
