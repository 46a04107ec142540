import type { Revision, RevisionRange } from "./revision.js";
import type { InitiatingEntity, RevocationReason, RotationTrigger } from "./session.js";

/** The sessions that an event is about. A target of more than one session is a cutoff. */
export type EventTarget =
  | { readonly kind: "session"; readonly sessionId: string }
  | { readonly kind: "subject"; readonly subject: string; readonly except: readonly string[] }
  | {
      readonly kind: "tenant";
      /** The one client whose sessions end; empty means every client. */
      readonly clientId: string;
      /** If given, only sessions created before this instant of the store's clock end. */
      readonly createdBeforeMs: number | undefined;
    }
  | { readonly kind: "all" };

/** One event of the revocation log. */
export interface RevocationEvent {
  readonly revision: Revision;
  readonly eventId: string;
  /** `revoked`: the target has ended. `changed`: it lives, but cached answers are out of date. */
  readonly kind: "revoked" | "changed";
  /** The trigger of the rotation, in a `changed` event of a rotation. */
  readonly trigger: RotationTrigger | undefined;
  readonly target: EventTarget;
  /** The revision before which the ended sessions were issued, if there may be more than one. */
  readonly cutoff: Revision | undefined;
  readonly tenantId: string;
  readonly reason: RevocationReason;
  readonly initiatingEntity: InitiatingEntity;
  /** The time of the revocation by the store's wall clock. No decision rests on it. */
  readonly revokedAtMs: number | undefined;
}

/** The reason why a position could not be resumed. */
export type ResetReason = "unspecified" | "too-old" | "history-forked";

/** The revisions at which partitions go on after a position that could not be resumed. */
export interface Reset {
  readonly at: readonly Revision[];
  readonly reason: ResetReason;
}

/** Tenants by their ids, or `"*"` for all. */
export type Tenants = "*" | readonly string[];

/** One message of the stream. Nothing in it proves that a cache is up to date. */
export type WatchMessage =
  | {
      readonly kind: "opened";
      readonly position: readonly Revision[];
      readonly deploymentId: string;
      readonly maxStalenessMs: number;
      /** The tenants whose events the stream brings; undefined if the authority did not say. */
      readonly coverage?: Tenants | undefined;
    }
  | {
      readonly kind: "batch";
      readonly ranges: readonly RevisionRange[];
      readonly events: readonly RevocationEvent[];
    }
  | { readonly kind: "progress"; readonly ranges: readonly RevisionRange[] }
  | { readonly kind: "reset"; readonly reset: Reset }
  | { readonly kind: "goaway"; readonly reconnectWithinMs: number };

/** The reply to a Sync. */
export interface SyncReply {
  readonly ranges: readonly RevisionRange[];
  readonly events: readonly RevocationEvent[];
  /** The heads, read after the request arrived. A partition that could not be read has none. */
  readonly heads: readonly Revision[];
  readonly resets: readonly Reset[];
  /** The staleness bound L that this answer grants, in ms. */
  readonly maxStalenessMs: number;
  readonly deploymentId: string;
  /** The tenants whose events it brings; undefined if the authority did not say. */
  readonly coverage?: Tenants | undefined;
}
