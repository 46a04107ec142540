import type { Clock } from "../../base/clock.js";
import type { HeldStreams } from "../../overload/limits/held-streams.js";
import type { IncidentBoard } from "../../revocations/log/incident-board.js";
import type { RevocationHub } from "../../revocations/log/revocation-hub.js";
import type { WatcherRegistry } from "../../revocations/stream/watcher-registry.js";
import type { SyncedInstances } from "../../revocations/sync/synced-instances.js";

/** The counters of the revocation service. */
export interface RevocationCounters {
  /** The number of Syncs served. */
  syncs: number;
  /** The number of stale validation results that clients reported having accepted. */
  staleAccepts: number;
}

/** The dependencies of the revocation service's handlers. */
export interface RevocationEnvironment {
  readonly hub: RevocationHub;
  readonly watchers: WatcherRegistry;
  readonly clock: Clock;
  /** The staleness bound L in ms. */
  readonly maxStalenessMs: number;
  /** Tracks incident mode, which can lower the staleness bound granted to clients. */
  readonly incidents: IncidentBoard;
  /** The SDK clients that recently sent a Sync to this authority instance. */
  readonly instances: SyncedInstances;
  /** Counts the streams of each caller. */
  readonly streams: HeldStreams;
  readonly deploymentId: () => Promise<string>;
  readonly counters: RevocationCounters;
}
