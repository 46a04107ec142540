import type { FailureReason } from "../base/errors.ts";
import type { Instant } from "../base/instant.ts";
import type { BindingField, Session, SessionEnd, ValidationOutcome } from "../base/session.ts";
import type { SessionSnapshot } from "../cache/entry-table.ts";

/**
 * The result of validating a token.
 *
 * - `valid`: the token is valid. Serve the request.
 * - `invalid`: the token is not valid. Respond with 401.
 * - `unavailable`: the token could not be checked. Respond with 503, and do not log the user out.
 * - `stale`: the token could not be checked, and the call accepted an older cached result through
 *   `maxStaleOnErrorMs`.
 */
export type Validation =
  | ValidResult
  | {
      /** The token is not valid. */
      readonly kind: "invalid";
      /**
       * Why the token is not valid. `no-token` means that none was passed, and `anonymous` that
       * the session has no subject and the call lacks `allowAnonymous`. Keep the user's cookie on
       * `anonymous`, because that session is live, and on `rotated`, because the browser may
       * already have the newer token.
       */
      readonly outcome: Exclude<ValidationOutcome, "valid"> | "no-token" | "anonymous";
      /** When and why the session ended, if known. */
      readonly ended?: SessionEnd;
    }
  | {
      /** The token could not be checked. */
      readonly kind: "unavailable";
      /** Why the token could not be checked. */
      readonly reason: FailureReason;
      /** The delay that the authority requested before a retry, in milliseconds. */
      readonly retryAfterMs?: number;
    }
  | {
      /** The token could not be checked, and an older cached result was used. */
      readonly kind: "stale";
      /** The cached session, which may have been revoked since. */
      readonly session: Session;
      /** The time since the session was last confirmed, in milliseconds. */
      readonly ageMs: number;
    };

/** The result of validating a valid token. */
export interface ValidResult {
  /** The token is valid. */
  readonly kind: "valid";
  /** The session. Its `subject` can be empty only if anonymous sessions were allowed. */
  readonly session: Session;
  /** Whether the result came from the cache or from a call to the authority. */
  readonly source: "cache" | "authority";
  /** An upper bound on the time since the authority confirmed this result, in milliseconds. */
  readonly ageMs: number;
  /**
   * Whether the token has been rotated and is only valid for its grace period. Calling `rotate`
   * with such a token and the trigger `periodic` returns the session's current token.
   */
  readonly superseded: boolean;
  /**
   * The device fields that differ between the request and the session, and that the policy sets to
   * `warn`.
   */
  readonly bindingWarnings: readonly BindingField[];
  /**
   * How long you may rely on this result, in milliseconds from when you called `validate`. This
   * period ends when the client's cache lease or the token expires, whichever is sooner. It is 0 if
   * the result must not be cached.
   */
  readonly holdsForMs: number;
}

/** A validation result, with its supporting data if it is `valid` or `stale`. */
export interface ValidationResult {
  readonly validation: Validation;
  readonly sourceEntry?: SourceEntry;
  /** The time until a valid delegation token needs another verification, in ms. */
  readonly matchesForMs?: number;
}

/**
 * The data of a valid response, and the send time of its request, from which its durations count.
 */
export interface SourceEntry {
  readonly snapshot: SessionSnapshot;
  readonly sentAt: Instant;
}
