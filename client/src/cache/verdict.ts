import type { Instant } from "../base/instant.js";
import { compareRevisions, partitionOf, type Revision } from "../base/revision.js";
import type { SessionEnd, ValidationOutcome, ValidationReply } from "../base/session.js";
import type { Entry, Facts } from "./entry-table.js";

/** A token that memory is asked about. */
export interface TokenLookup {
  readonly sessionId: string;
  readonly digest: string;
  /** The least revision that the answer must have. */
  readonly minRevision?: Revision | undefined;
}

/** A validation on its way. */
export interface PendingValidation {
  readonly sessionId: string;
  /** The time from which the entry's lease counts: the answer may be as old as its request. */
  readonly sentAt: Instant;
  /** The place of the request among this client's own mutations. */
  readonly tick: number;
  /** The revision that had been applied; an answer from before it is behind. */
  readonly appliedAtSend: Revision | undefined;
  /** The floor of its partition, which rises by a change that the answer may lack. */
  readonly floorAtSend: Revision | undefined;
  /** The times that everything had been forgotten. A request of an earlier era is void. */
  readonly era: number;
}

/** The answer of memory for a token. */
export type Hit =
  | {
      readonly kind: "hit";
      readonly entry: Entry;
      readonly ageMs: number;
      readonly grantedMs: number;
    }
  | {
      readonly kind: "denied";
      readonly outcome: "revoked" | "rotated";
      readonly ended: SessionEnd;
    }
  | { readonly kind: "miss" };

/** The verdict on an answer of the authority. */
export type Verdict =
  | {
      readonly kind: "accept";
      readonly facts: Facts;
      readonly ageMs: number;
      readonly grantedMs: number;
    }
  | {
      readonly kind: "deny";
      readonly outcome: Exclude<ValidationOutcome, "valid">;
      readonly ended: SessionEnd | undefined;
    }
  /** The answer may not be used at all. The request may be asked again. */
  | { readonly kind: "discard"; readonly cause: "too-old" | "behind" | "unusable" };

/** The reason why an answer was not kept. */
export type FillRefusal =
  | "not-cacheable"
  | "no-position"
  | "other-generation"
  | "below-floor"
  | "marked"
  | "below-cutoff"
  | "own-mutation"
  | "newer-answer";

/** True if a revision lies before a bound; false if there is none. */
export function isBelow(revision: Revision, bound: Revision | undefined): boolean {
  return bound !== undefined && compareRevisions(revision, bound) < 0;
}

/** True if an answer is older than what had been applied when it was asked for (I10). */
export function isBehind(request: PendingValidation, reply: ValidationReply): boolean {
  return reply.asOf !== undefined && isBelow(reply.asOf, request.appliedAtSend);
}

/** Reads the facts of a VALID answer; undefined if it lacks one that is needed to check it. */
export function factsOf(reply: ValidationReply): Facts | undefined {
  const { session, asOf, issued, validForMs, superseded, authenticationAgeMs, tokenFamily } = reply;
  if (session === undefined || asOf === undefined || issued === undefined) return undefined;
  const partition = partitionOf(session.sessionId);
  if (asOf.partition !== partition || issued.partition !== partition) return undefined;
  return { session, asOf, issued, validForMs, superseded, authenticationAgeMs, tokenFamily };
}
