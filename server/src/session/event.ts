import type { InitiatingEntity, RevocationReason, RotationTrigger } from "./outcome.ts";
import type { Revision } from "./revision.ts";

/*
 * Defines the events of the revocation log. Both stores write and read them, watch/ distributes
 * them, and the RPC layer converts them to protobuf.
 */

/**
 * The sessions that an event applies to. A revocation of anything but a single session is a cutoff,
 * which revokes the matching sessions that were issued before it.
 */
export type EventTarget =
  | { readonly kind: "session"; readonly sessionId: string }
  | { readonly kind: "subject"; readonly subject: string; readonly except: readonly string[] }
  | {
      readonly kind: "tenant";
      /** An empty string matches every client id. */
      readonly clientId: string;
      /**
       * If set, the event applies only to sessions created before this time on the store's clock.
       */
      readonly createdBeforeMs: number | undefined;
    }
  | { readonly kind: "all" };

/** One event in the revocation log. */
export interface RevocationEvent {
  readonly revision: Revision;
  /**
   * Identifies the event. Unlike the revision, it stays the same if the event is replayed after a
   * failover.
   */
  readonly eventId: string;
  readonly kind: "revoked" | "changed";
  /** The trigger of the rotation, if this is the `changed` event of a rotation. */
  readonly trigger: RotationTrigger | undefined;
  /** Set if this is a `changed` event of UpdateSubjectSessions, for the subject or for one session. */
  readonly isSubjectWide?: true;
  /** Set in the last event of a device's revocation: the `keyDigest` of the subject and device id. */
  readonly deviceDigest?: string | undefined;
  /** For one session: the call's order and key digests, the new version, and the values' digest. */
  readonly proof?: { order: number; keys: string[]; version: number; digest: string } | undefined;
  /** For a revocation that found no record: its conditions and cause, as `lib/unmatched.lua` stores them. */
  readonly unmatched?: object;
  readonly target: EventTarget;
  /** For a cutoff by revision, the matching sessions issued before this revision are revoked. */
  readonly cutoff: Revision | undefined;
  /**
   * Empty if the event applies to every tenant: for the target `all`, or for a session whose tenant
   * is unknown.
   */
  readonly tenantId: string;
  readonly reason: RevocationReason;
  readonly initiatingEntity: InitiatingEntity;
  /** The time of the event. Ordering and cutoffs never depend on it. */
  readonly atMs: number;
}
