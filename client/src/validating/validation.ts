import type { Added } from "../base/added.js";
import type { FailureReason } from "../base/errors.js";
import type { BindingField, Session, SessionEnd, ValidationOutcome } from "../base/session.js";

/**
 * The answer to one validation.
 *
 * - `valid`: the token may be used. `ageMs` is the greatest age of the proof.
 * - `invalid`: it may not. `rotated` means that a newer token exists: do not
 *   clear the user's cookie on it. `no-token` means that none was given.
 * - `unavailable`: nobody could say. It means neither "valid" nor "logged out":
 *   answer with a 503, not with a redirect to the login page.
 * - `stale`: the authority could not be asked, and the call site prefers an
 *   answer this old to none.
 */
export type Validation =
  | ValidResult
  | {
      readonly kind: "invalid";
      readonly outcome: Exclude<ValidationOutcome, "valid"> | "no-token";
      readonly ended?: SessionEnd;
    }
  | {
      readonly kind: "unavailable";
      readonly reason: FailureReason;
      readonly retryAfterMs?: number;
    }
  | { readonly kind: "stale"; readonly session: Session; readonly ageMs: number };

/** The result for a token that may be used. */
export interface ValidResult extends Added<{
  /**
   * The time for which others may rely on this answer, in ms from when it was asked for: to the
   * end of its lease, or of the token if that is sooner. 0 where it may not be kept.
   */
  readonly holdsForMs: number;
}> {
  readonly kind: "valid";
  readonly session: Session;
  readonly source: "cache" | "authority";
  readonly ageMs: number;
  /** True if the token is a previous one in its grace period: rotate to get the current one. */
  readonly superseded: boolean;
  /** The fields of the binding that differ and for which the policy only warns. */
  readonly bindingWarnings: readonly BindingField[];
}
