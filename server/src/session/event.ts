import type { InitiatingEntity, RevocationReason, RotationTrigger } from "./outcome.js";
import type { Revision } from "./revision.js";

/*
 * Describes one event of the revocation log. Both stores write and read it, watch/
 * follows it, and the RPC layer puts it on the wire.
 */

/**
 * The target of an event. For everything but one session the event is a
 * cutoff: it ends what was issued before its revision.
 */
export type EventTarget =
  | { readonly kind: "session"; readonly sessionId: string }
  | { readonly kind: "subject"; readonly subject: string; readonly except: readonly string[] }
  | {
      readonly kind: "tenant";
      /** Empty: every client. */
      readonly clientId: string;
      /** Only sessions created before this instant of the store's clock. */
      readonly createdBeforeMs: number | undefined;
    }
  | { readonly kind: "all" };

/** One event as the log keeps it. */
export interface RevocationEvent {
  readonly revision: Revision;
  /** Identifies the event over changes of the log's history. */
  readonly eventId: string;
  readonly kind: "revoked" | "changed";
  /** The reason of a rotation, in the `changed` event of one. */
  readonly trigger: RotationTrigger | undefined;
  readonly target: EventTarget;
  /** Of a `revoked` event on more than one session: what was issued before it has ended. */
  readonly cutoff: Revision | undefined;
  /** Empty where it concerns every tenant: for `all`, and for a session of which nobody knows it. */
  readonly tenantId: string;
  readonly reason: RevocationReason;
  readonly initiatingEntity: InitiatingEntity;
  /** Information only; no decision rests on it. */
  readonly atMs: number;
}
