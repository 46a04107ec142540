import type { Revision } from "../../session/revision.js";
import type { Conditional } from "./precondition.js";
import type { Audited, RequestIdReused, RequestRecord } from "./request.js";
import type { RevocationCause } from "./revocation-cause.js";

/** A command to revoke one session. */
export interface RevokeCommand extends Audited, Conditional {
  readonly sessionId: string;
  /**
   * If set, this digest must match the session's current token, its previous one or a retired one.
   */
  readonly presentedDigest: string | undefined;
  readonly cause: RevocationCause;
  readonly request: RequestRecord | undefined;
  readonly eventId: string;
  /**
   * If true and no record meets the precondition, CHANGED events make caches revalidate the
   * session. There is one event per tenant in the precondition, or one for all tenants if it names
   * none. A cache may still hold a session that expired here after a forward clock jump, because an
   * expiry produces no event.
   */
  readonly tellsCaches?: boolean | undefined;
}

/** The result of a revocation. */
export type RevokeResult =
  | {
      readonly kind: "revoked" | "already-revoked";
      readonly revision: Revision;
      /** The largest staleness bound that any instance has granted to caches, in ms. */
      readonly leaseMaxMs: number;
      /**
       * If the named session had been recovered, this is the id of the recovered session that was
       * revoked instead.
       */
      readonly recoveredAs?: string | undefined;
    }
  /** The presented token does not belong to the session. */
  | { readonly kind: "not-found" }
  /** There is no record of the session, or none that meets the precondition. */
  | { readonly kind: "no-record" }
  /** There is no matching record, and caches were notified because `tellsCaches` was set. */
  | { readonly kind: "told"; readonly revision: Revision; readonly leaseMaxMs: number }
  | RequestIdReused;
