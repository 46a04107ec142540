import { systemClock } from "../base/clock.ts";
import { SERVER_VERSION } from "../base/version.ts";
import type { AuthorityStats } from "../rpc/admin/admin-service.ts";
import type { AuthorityContext } from "./context.ts";

/**
 * Refreshes the deployment id and returns the stats. If the store is unreachable, the last id is
 * used.
 */
export async function readFreshStats(context: AuthorityContext): Promise<AuthorityStats> {
  try {
    await context.deployment.read();
  } catch {
    // GetStats must work while the store is unreachable, because operators need it most then.
  }
  return readStats(context);
}

/** Reads the counters and gauges that GetStats returns. */
export function readStats(context: AuthorityContext): AuthorityStats {
  const { counters, hub, incidents } = context;
  return {
    serverVersion: SERVER_VERSION,
    store: context.store.kind,
    uptimeMs: systemClock.monotonicMs() - context.startedAtMs,
    outcomes: counters.outcomes,
    sessionsCreated: counters.sessionsCreated,
    eventsAppended: counters.eventsAppended,
    watchers: context.watchers.size,
    syncs: context.revocationCounters.syncs,
    heads: hub.heads(),
    maxStalenessMs: incidents.maxStalenessMs,
    deploymentId: context.deployment.lastReadId,
    incident: incidents.mode,
  };
}
