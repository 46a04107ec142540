import type { RequestListener } from "node:http";

import type { ClientStatus } from "@coatcheck/client";

import { handleHealthRequest, type Readiness } from "../transport/health-listener.ts";
import { isChunked, isDeclaredTooLarge } from "../transport/http-body.ts";
import type { EdgeSettings } from "./settings.ts";

/** The shortest outage that makes the edge unready, so that a small bound does not cause flapping. */
const OUTAGE_MIN_MS = 3_000;

/**
 * Returns why the edge cannot validate sessions, or undefined if it can.
 *
 * A successful Sync proves that the authority is reachable, accepts the edge's credentials and can
 * read Redis. The state of the cache would be the wrong test: the edge also works while incident
 * mode has stopped caching, and for most sessions while one shard of a Redis Cluster is down.
 *
 * The edge stays ready while a rule accepts stale sessions, or an outage would take every edge out
 * of service. That does not apply if the authority refuses the edge.
 */
export function authorityProblem(
  status: ClientStatus,
  { rules }: EdgeSettings,
): string | undefined {
  const { syncAgeMs = Infinity, maxStalenessMs, lastFailure } = status;
  if (syncAgeMs <= Math.max(maxStalenessMs, OUTAGE_MIN_MS)) return undefined;
  const isRefused = /^(?:caller-|client-certificate-)/.test(lastFailure?.cause ?? "");
  const acceptsStale = [...rules.values()].some((rule) => syncAgeMs <= rule.maxStaleOnErrorMs);
  if (acceptsStale && !isRefused) return undefined;
  // The cause is one of the SDK's fixed codes, and never text from the peer.
  return `cannot validate sessions: ${lastFailure?.cause ?? "waiting for the authority"}`;
}

/** Answers the health paths on the main listener, and passes other requests to `next`. */
export function withHealth(readiness: Readiness, next: RequestListener): RequestListener {
  return (request, response) => {
    // `next` limits the size of a body.
    const hasLargeBody = isDeclaredTooLarge(request) || isChunked(request);
    if (hasLargeBody || !handleHealthRequest(request, response, readiness)) next(request, response);
  };
}
