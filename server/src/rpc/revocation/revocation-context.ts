import type { Clock } from "../../base/clock.js";
import type { Caller } from "../../configuration/callers/caller.js";
import type { PeerStreamLimit } from "../../overload/limits/peer-stream-limit.js";
import type { IncidentTracker } from "../../revocations/log/incident-tracker.js";
import type { RevocationHub } from "../../revocations/log/revocation-hub.js";
import type { WatcherRegistry } from "../../revocations/stream/watcher-registry.js";
import type { SyncClientRegistry } from "../../revocations/sync/sync-client-registry.js";
import type { AuditTrail } from "../../store/audit-trail.js";
import type { SignedSessionGrant } from "../wire/event-codec.js";

export interface RevocationCounters {
  syncs: number;
  /** The number of stale validation results that clients reported having accepted. */
  staleAccepts: number;
}

/** The dependencies of the revocation service's handlers. */
export interface RevocationContext {
  readonly hub: RevocationHub;
  readonly watchers: WatcherRegistry;
  readonly clock: Clock;
  /** The staleness bound L in ms. */
  readonly maxStalenessMs: number;
  /** Tracks incident mode, which can lower the staleness bound granted to clients. */
  readonly incidents: IncidentTracker;
  /** The SDK clients that recently sent a Sync to this authority instance. */
  readonly syncClients: SyncClientRegistry;
  /** Counts the streams of each caller. */
  readonly streams: PeerStreamLimit;
  /** The source of expiries, or undefined if the audit trail is switched off. */
  readonly expiryTrail: Pick<AuditTrail, "readExpiries"> | undefined;
  readonly delegationSigner: { keysFor(caller: Caller): string[] };
  readonly signedSessionKeyring: {
    grant(caller: Caller, deploymentId: string, heldKeysId: string): SignedSessionGrant;
  };
  readonly deploymentId: () => Promise<string>;
  readonly counters: RevocationCounters;
}
