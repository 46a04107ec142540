import type { ListenAddress } from "../base/address.js";
import { handleHealthRequest, type Readiness } from "./health-endpoints.js";
import { type HttpListener, startHttpListener } from "./http-listener.js";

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
): Promise<HttpListener> {
  return await startHttpListener(
    { listen, setting, purpose: "health checks", connectionsMax: CONNECTIONS_MAX },
    (request, response) => {
      if (!handleHealthRequest(request, response, readiness)) response.writeHead(404).end();
    },
  );
}
