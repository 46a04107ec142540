import type { IncomingMessage, ServerResponse } from "node:http";

import { safeStackTrace } from "../base/error-trace.ts";
import type { Log } from "../base/log.ts";
import type { Listener } from "../transport/http-listener.ts";
import {
  type MonitoringListenerOptions,
  startMonitoringListener,
} from "../transport/monitoring-listener.ts";
import type { Metrics } from "./exposition.ts";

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

interface MetricsServerOptions extends Pick<
  MonitoringListenerOptions,
  "listen" | "setting" | "certificates"
> {
  readonly metrics: Metrics;
  readonly log: Log;
}

/** Starts the metrics listener. Rejects if it cannot bind the address. */
export async function startMetricsServer(options: MetricsServerOptions): Promise<Listener> {
  const { metrics, listen, setting, log, certificates } = options;
  const scrape = sharedScrape(metrics, log);
  const listener = await startMonitoringListener(
    { listen, setting, certificates, purpose: "metrics", connectionsMax: CONNECTIONS_MAX },
    (request, response) => {
      respond(request, response, scrape);
    },
  );
  return {
    address: listener.address,
    close: async () => {
      await listener.close();
      await metrics.close();
    },
  };
}

type Scrape = () => Promise<string | undefined>;

/**
 * Returns a function whose concurrent calls share one scrape. It resolves to undefined on failure.
 */
function sharedScrape(metrics: Metrics, log: Log): Scrape {
  let inFlight: Promise<string | undefined> | undefined;
  return async () => {
    inFlight ??= metrics
      .scrape()
      .catch((error: unknown) => {
        log.error(
          { at: safeStackTrace(error) },
          "collecting the metrics failed, so the scrape gets HTTP status 500",
        );
        return undefined;
      })
      .finally(() => {
        inFlight = undefined;
      });
    return await inFlight;
  };
}

function respond(request: IncomingMessage, response: ServerResponse, scrape: Scrape): void {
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
