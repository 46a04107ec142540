import type { Revision, RevisionRange } from "./revision.ts";
import type { InitiatingEntity, RevocationReason, RotationTrigger } from "./session.ts";
import type { Token } from "./token.ts";

/**
 * The sessions that a {@link RevocationEvent} applies to: one session, a subject's sessions, a
 * tenant's sessions, or all sessions. An event that revokes a whole group of sessions is called a
 * cutoff.
 */
export type EventTarget =
  | {
      /** The event applies to one session. */
      readonly kind: "session";
      /** The id of the affected session. */
      readonly sessionId: string;
    }
  | {
      /** The event applies to a subject's sessions. */
      readonly kind: "subject";
      /** The subject whose sessions are affected. */
      readonly subject: string;
      /** The ids of the sessions that are exempt. */
      readonly except: readonly string[];
    }
  | {
      /** The event applies to a tenant's sessions. */
      readonly kind: "tenant";
      /** Limits the event to sessions with this client id. An empty string means all sessions. */
      readonly clientId: string;
      /**
       * If set, limits the event to sessions created before this time, in milliseconds since the
       * Unix epoch on the session store's clock.
       */
      readonly createdBeforeMs: number | undefined;
    }
  | {
      /** The event applies to the sessions of all tenants. */
      readonly kind: "all";
    };

/** An event in the revocation log. Listeners registered with `onRevoked` receive these. */
export interface RevocationEvent {
  /** The event's position in the revocation log. */
  readonly revision: Revision;
  /**
   * The event's id. It is empty if this client made the change itself and built the event from the
   * authority's response.
   */
  readonly eventId: string;
  /**
   * `revoked` if the target sessions have ended. `changed` if they are still live but their cached
   * data is out of date. `onRevoked` delivers only `revoked` events.
   */
  readonly kind: "revoked" | "changed";
  /** The reason for the rotation, if this is a `changed` event caused by a token rotation. */
  readonly trigger: RotationTrigger | undefined;
  /** The session or sessions that the event applies to. */
  readonly target: EventTarget;
  /**
   * If the event revokes a group of sessions, it applies only to those issued before this log
   * revision.
   */
  readonly cutoff: Revision | undefined;
  /** The tenant of the affected sessions. It is empty if the event does not name a tenant. */
  readonly tenantId: string;
  /** The reason for the revocation. */
  readonly reason: RevocationReason;
  /** The kind of party that initiated the revocation. */
  readonly initiatingEntity: InitiatingEntity;
  /**
   * The time of the revocation on the session store's clock, in milliseconds since the Unix epoch,
   * if known. It is informational and does not affect validation.
   */
  readonly revokedAtMs: number | undefined;
}

/** Why the authority could not resume the log from the client's position. */
export type ResetReason = "unspecified" | "too-old" | "history-forked";

/**
 * Why events may have been missed. Later releases may add reasons.
 *
 * - `too-old`: the log no longer reaches back to the position. It was trimmed, or Redis lost all
 *   its data while an authority instance was running.
 * - `history-forked`: the position is in a part of the log that Redis lost.
 * - `new-generation`: Redis may have lost events or sessions. It restarted or failed over, or no
 *   running authority instance could confirm its data, as after a restart of the only instance.
 *   On Redis Enterprise, the start or stall of any instance causes it.
 * - `other-deployment`: the position belongs to another deployment. A deployment also gets a new id
 *   if Redis loses all its data while no authority instance is running.
 * - `position-refused`: the authority rejected the position as impossible.
 * - `tenants-changed`: the position belongs to a watch of other tenants.
 * - `late-start`: a partition could not be read when the watch began.
 * - `unspecified`: the log position moved past events for any other reason.
 */
export type GapReason =
  | "too-old"
  | "history-forked"
  | "new-generation"
  | "other-deployment"
  | "position-refused"
  | "tenants-changed"
  | "late-start"
  | "unspecified";

/** A part of the revocation log whose events may have been missed. */
export interface RevocationGap {
  /** Why events may have been missed. */
  readonly reason: GapReason;
  /**
   * The end of the gap in each affected partition. Any session of those partitions may have ended
   * up to that revision.
   */
  readonly revisions: readonly Revision[];
}

/** The revisions at which partitions restart after the client's position could not be resumed. */
export interface Reset {
  readonly at: readonly Revision[];
  readonly reason: ResetReason;
}

/** A list of tenant ids, or `"*"` for all tenants. */
export type Tenants = "*" | readonly string[];

/** One message of the watch stream. No stream message proves that the cache is up to date. */
export type WatchMessage =
  | {
      readonly kind: "opened";
      readonly position: readonly Revision[];
      readonly deploymentId: string;
      readonly maxStalenessMs: number;
      /**
       * The tenants whose events the stream carries; undefined if the authority did not report
       * them.
       */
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
  /**
   * The head of each partition's log, read after the request arrived. Unreadable partitions are
   * omitted.
   */
  readonly heads: readonly Revision[];
  readonly resets: readonly Reset[];
  /** The staleness bound L that this response grants, in ms. */
  readonly maxStalenessMs: number;
  readonly deploymentId: string;
  /**
   * The tenants whose events the response includes; undefined if the authority did not report them.
   */
  readonly coverage?: Tenants | undefined;
  /** The authority's advice on the time from this request to the next, in ms. It is no lease. */
  readonly nextSyncMs?: number;
  /** The delegation keys that the authority accepts from this client. */
  readonly delegationKeys?: readonly string[] | undefined;
  /** Replaces the client's keys for signed sessions. It is set only if they have changed. */
  readonly signedSessionKeys?: SignedSessionKeys | undefined;
  /** The latest time of any partition when `heads` were read, in ms since the Unix epoch. */
  readonly storeTimeMs?: number | undefined;
  /** How far each partition's time is behind that, in ms, if the difference matters. */
  readonly partitionLagsMs?: readonly number[] | undefined;
  /** The events that the request's `lookBack` asked for. */
  readonly past?: EventBatch | undefined;
}

/** Ranges of the log, and their events in log order. */
export interface EventBatch {
  readonly ranges: readonly RevisionRange[];
  readonly events: readonly RevocationEvent[];
}

/** The keys with which a client opens signed sessions. */
export interface SignedSessionKeys {
  /** Identifies this set of keys. It is empty if there are none. */
  readonly id: string;
  readonly keys: readonly SignedSessionKey[];
}

/** The keys that follow from one delegation key, in base64. */
export interface SignedSessionKey {
  /** The delegation key's name in `delegationKeys`. */
  readonly name: string;
  readonly publicKey: string;
  readonly decryptionKey: Token;
}
