import type { Instant } from "../base/instant.ts";
import { compareRevisions, partitionOf, type Revision } from "../base/revision.ts";
import type { SessionEnd, ValidationOutcome, ValidationReply } from "../base/session.ts";
import type { CacheEntry, SessionSnapshot } from "./entry-table.ts";

export interface TokenLookup {
  readonly sessionId: string;
  readonly digest: string;
  /** The oldest revision that the caller accepts. */
  readonly minRevision?: Revision | undefined;
}

export interface PendingValidation {
  readonly sessionId: string;
  /**
   * When the request was sent. The entry's lease counts from this time, because the response may be
   * that old.
   */
  readonly sentAt: Instant;
  /** The request's order relative to this client's own mutations. See `MutationOrder`. */
  readonly sendSequence: number;
  /**
   * The client's log position when the request was sent. An older response is discarded as
   * `behind`.
   */
  readonly appliedRevisionAtSend: Revision | undefined;
  /**
   * The partition's `minShareableRevision` when the request was sent. If it has risen, the response
   * may miss a change.
   */
  readonly minShareableRevisionAtSend: Revision | undefined;
  /** The response is discarded if the cache has been cleared since. */
  readonly cacheClearCount: number;
}

export type LookupResult =
  | {
      readonly kind: "hit";
      readonly entry: CacheEntry;
      /** How much longer the token matches the entry, in ms. It is finite for a delegation token. */
      readonly matchesForMs: number;
      readonly ageMs: number;
      readonly leaseDurationMs: number;
    }
  | {
      readonly kind: "denied";
      readonly outcome: "revoked" | "rotated";
      readonly ended: SessionEnd;
    }
  | { readonly kind: "miss" };

/** The cache's decision about a response from the authority. */
export type ResponseVerdict =
  | {
      readonly kind: "accept";
      readonly snapshot: SessionSnapshot;
      readonly ageMs: number;
      readonly leaseDurationMs: number;
    }
  | {
      readonly kind: "deny";
      readonly outcome: Exclude<ValidationOutcome, "valid">;
      readonly ended: SessionEnd | undefined;
    }
  /** The response must not be used at all, but the request may be retried. */
  | { readonly kind: "discard"; readonly cause: "too-old" | "behind" | "unusable" };

/** The reason why a valid response was not cached. */
export type FillRefusal =
  | "not-cacheable"
  | "no-position"
  | "other-generation"
  | "below-floor"
  | "marked"
  | "below-cutoff"
  | "own-mutation"
  | "newer-answer";

/** True if a revision is before `minRevision`; false if `minRevision` is undefined. */
export function isOlderThan(revision: Revision, minRevision: Revision | undefined): boolean {
  return minRevision !== undefined && compareRevisions(revision, minRevision) < 0;
}

/** True if a response is older than the client's log position when the request was sent (I10). */
export function isReplyOutdated(request: PendingValidation, reply: ValidationReply): boolean {
  return reply.asOf !== undefined && isOlderThan(reply.asOf, request.appliedRevisionAtSend);
}

/**
 * Extracts the session data from a VALID response; undefined if a required field is missing or
 * inconsistent.
 */
export function snapshotOf(reply: ValidationReply): SessionSnapshot | undefined {
  const { session, asOf, issued, validForMs, superseded, authenticationAgeMs, tokenFamily } = reply;
  if (session === undefined || asOf === undefined || issued === undefined) return undefined;
  const partition = partitionOf(session.sessionId);
  if (asOf.partition !== partition || issued.partition !== partition) return undefined;
  return { session, asOf, issued, validForMs, superseded, authenticationAgeMs, tokenFamily };
}
