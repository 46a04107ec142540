import type { Clock } from "../../base/clock.ts";
import type { Caller } from "../../configuration/callers/caller.ts";
import type { PeerStreamLimit } from "../../overload/limits/peer-stream-limit.ts";
import type { IncidentTracker } from "../../revocations/log/incident-tracker.ts";
import type { RevocationHub } from "../../revocations/log/revocation-hub.ts";
import type { WatcherRegistry } from "../../revocations/stream/watcher-registry.ts";
import type { SyncClientRegistry } from "../../revocations/sync/sync-client-registry.ts";
import type { AuditTrail } from "../../store/audit-trail.ts";
import type { SignedSessionGrant } from "../wire/event-codec.ts";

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
  /** Returns the lifetime of a header token, and thus of its signed session, in ms. */
  readonly headerLifetimeMs: () => number;
  readonly deploymentId: () => Promise<string>;
  readonly counters: RevocationCounters;
}
