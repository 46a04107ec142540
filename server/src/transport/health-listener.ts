import type { IncomingMessage, ServerResponse } from "node:http";

import type { ListenAddress } from "../base/address.ts";
import type { Listener } from "./http-listener.ts";
import { startMonitoringListener } from "./monitoring-listener.ts";

/** Returns why the process must not receive traffic, or undefined if it is ready. */
export type Readiness = () => string | undefined;

const HEADERS = { "content-type": "text/plain; charset=utf-8", "cache-control": "no-store" };

/** The maximum number of open connections. Every node of a load balancer may check at once. */
const CONNECTIONS_MAX = 128;

/**
 * Serves `/livez` and `/readyz`. It uses plain HTTP on any address, because a kubelet has no client
 * certificate. Rejects if it cannot bind the address.
 */
export async function startHealthListener(
  listen: ListenAddress,
  readiness: Readiness,
  setting?: string,
): Promise<Listener> {
  return await startMonitoringListener(
    { listen, setting, purpose: "health checks", connectionsMax: CONNECTIONS_MAX },
    (request, response) => {
      if (!handleHealthRequest(request, response, readiness)) response.writeHead(404).end();
    },
  );
}

/**
 * Responds to `/livez` and `/readyz`, and returns false for any other path. Anyone can call these
 * endpoints, so the reason for not being ready must be a fixed string.
 */
export function handleHealthRequest(
  request: IncomingMessage,
  response: ServerResponse,
  readiness: Readiness,
): boolean {
  const path = request.url?.split("?", 1)[0];
  if (path !== "/livez" && path !== "/readyz") return false;
  if (request.method !== "GET" && request.method !== "HEAD") {
    response.writeHead(405, { allow: "GET, HEAD" }).end();
    return true;
  }
  const problem = path === "/readyz" ? readiness() : undefined;
  response.writeHead(problem === undefined ? 200 : 503, HEADERS).end(`${problem ?? "ok"}\n`);
  return true;
}
