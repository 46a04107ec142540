import type { Revision } from "../../session/revision.js";
import type { Conditional } from "./precondition.js";
import type { Audited, RequestIdReused, RequestRecord } from "./request.js";
import type { RevocationCause } from "./revocation-cause.js";

/** A session to end. */
export interface RevokeCommand extends Audited, Conditional {
  readonly sessionId: string;
  /**
   * A token that must be the session's, current, previous or retired; undefined: none is asked
   * for.
   */
  readonly presentedDigest: string | undefined;
  readonly cause: RevocationCause;
  readonly request: RequestRecord | undefined;
  readonly eventId: string;
  /**
   * True: where no record meets the precondition, the caches of its tenants are told to ask
   * anew about the session, by one CHANGED event for each; without tenants all caches are, by
   * one. They may hold what a clock that went ahead has ended here, which is no event.
   */
  readonly tellsCaches?: boolean | undefined;
}

/** The result of a revocation. */
export type RevokeResult =
  | {
      readonly kind: "revoked" | "already-revoked";
      readonly revision: Revision;
      /** The largest staleness bound ever granted, in ms. */
      readonly leaseMaxMs: number;
      /** The session that the named one had been recovered as, and that ended in its place. */
      readonly recoveredAs?: string | undefined;
    }
  /** The session has no such token. */
  | { readonly kind: "not-found" }
  /** There is no record of the session, or none that meets the precondition. */
  | { readonly kind: "no-record" }
  /** The same, and caches were told. */
  | { readonly kind: "told"; readonly revision: Revision; readonly leaseMaxMs: number }
  | RequestIdReused;
