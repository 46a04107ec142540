import { systemClock } from "../base/clock.js";
import { SERVER_VERSION } from "../base/version.js";
import type { AuthorityStats } from "../rpc/admin/admin-service.js";
import type { AuthorityParts } from "./parts.js";

/**
 * Refreshes the deployment id and returns the stats. If the store is unreachable, the last id is
 * used.
 */
export async function readStatsNow(parts: AuthorityParts): Promise<AuthorityStats> {
  try {
    await parts.deployment.read();
  } catch {
    // GetStats must work while the store is unreachable, because operators need it most then.
  }
  return readStats(parts);
}

/** Reads the counters and gauges that GetStats returns. */
export function readStats(parts: AuthorityParts): AuthorityStats {
  const { counters, hub, incidents } = parts;
  return {
    serverVersion: SERVER_VERSION,
    store: parts.store.kind,
    uptimeMs: systemClock.monotonicMs() - parts.startedAtMs,
    outcomes: counters.outcomes,
    sessionsCreated: counters.sessionsCreated,
    eventsAppended: counters.eventsAppended,
    watchers: parts.watchers.size,
    syncs: parts.revocationCounters.syncs,
    heads: hub.heads(),
    maxStalenessMs: incidents.maxStalenessMs,
    deploymentId: parts.deployment.lastRead,
    incident: incidents.mode,
  };
}
