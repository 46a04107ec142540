import type { SessionAuthorityError } from "../base/errors.ts";
import type { RevocationEvent, RevocationGap } from "../base/event.ts";

/** The member that every {@link WatchEvent} has. */
export interface Checkpointed {
  /**
   * The position just after this event. Save it once you have handled the event, and pass it to
   * `watch` to resume. It is an opaque ASCII string of at most 1,024 characters (2,048 with
   * `expiries`), and no secret.
   */
  readonly checkpoint: string;
}

/** A {@link WatchEvent} that comes from the revocation log. */
export interface LogEvent extends Omit<RevocationEvent, "kind">, Checkpointed {
  /**
   * - `revoked`: the target sessions have ended.
   * - `rotated`: the session continues with a new token, and all its earlier tokens have ended.
   * - `changed`: validate the target sessions again, because their data has changed or some of them
   *   have ended. With the trigger `periodic`, the event only reports a routine token rotation.
   */
  readonly kind: "revoked" | "rotated" | "changed";
}

/** A {@link WatchEvent} that reports that events may have been missed. */
export interface GapEvent extends RevocationGap, Checkpointed {
  /** Validate the sessions that you rely on again. */
  readonly kind: "gap";
  /** Set if the gap is in the expiries, and not in the revocation log. */
  readonly feed?: "expiries";
}

/** Reports that a session has timed out and cannot be recovered. It needs the option `expiries`. */
export interface ExpiredEvent extends Checkpointed {
  readonly kind: "expired";
  /** The session that has expired. */
  readonly target: { readonly kind: "session"; readonly sessionId: string };
  readonly tenantId: string;
  /** Which timeout ended the session. */
  readonly reason: "expired-idle" | "expired-absolute";
  /** When the authority recorded the expiry, which is later than the session's deadline. */
  readonly recordedAtMs: number | undefined;
}

/** A {@link WatchEvent} that affects no session. */
export interface ProgressEvent extends Checkpointed {
  /**
   * - `connected`: the watch has started, or has resumed after `disconnected`.
   * - `progress`: only the checkpoint has moved, for example past the events of other tenants.
   */
  readonly kind: "connected" | "progress";
}

/** A {@link WatchEvent} that reports an outage, once. The watch keeps reconnecting. */
export interface DisconnectedEvent extends Checkpointed {
  /** No events arrive until the next `connected`, unless only the expiries cannot be read. */
  readonly kind: "disconnected";
  /** The first failure of this outage. */
  readonly error: SessionAuthorityError;
}

/** An item of {@link SessionClient.watch}. Ignore kinds that you do not know. */
export type WatchEvent = LogEvent | GapEvent | ProgressEvent | DisconnectedEvent;
