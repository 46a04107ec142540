import type { SessionEnd } from "../outcome.ts";
import { compareRevisions, type Revision } from "../revision.ts";

/*
 * A cutoff revokes many sessions with a single write instead of one write per session.
 *
 * It means "every session in this scope that was issued before this revision is revoked". It costs
 * the same for three sessions as for a million. It is atomic, so no login can slip in between
 * listing the sessions and revoking them. The comparison is strict: a session created right after
 * "log out everywhere" is issued at the cutoff's own revision and stays valid, even within the same
 * millisecond (F-10). Timestamps could not make that distinction.
 *
 * Only the strongest cutoff of each scope is stored. Overwriting it with an older one would make
 * revoked sessions valid again.
 *
 * A subject's cutoff can exempt one session by reissuing it at the cutoff's revision. That must not
 * exempt it from wider cutoffs, so those are compared with the session's original revision.
 *
 * The memory store uses this code, and Redis uses `lua/lib/cutoff.lua`.
 * `test/store/contract/rules/cutoff.ts` runs the same cases against both.
 */

/** An active cutoff, with the time and reason that its sessions report as their end. */
export interface Cutoff {
  /** The revision of the event that created the cutoff. */
  readonly revision: Revision;
  /**
   * If set, the cutoff covers the sessions created before this time on the store's clock. Otherwise
   * it covers the sessions issued before `revision`.
   */
  readonly createdBeforeMs: number | undefined;
  /** True for the cutoff of a subject. */
  readonly canExempt: boolean;
  readonly end: SessionEnd;
}

/** The fields of a session that are compared with a cutoff. */
export interface IssuedSession {
  /**
   * The head of the log at the session's creation, or the revision of the last cutoff that exempted
   * it.
   */
  readonly issued: Revision;
  /** The head of the log at the session's creation. */
  readonly issuedFirst: Revision;
  readonly createdAtMs: number;
}

function endsSession(cutoff: Cutoff, session: IssuedSession): boolean {
  if (cutoff.createdBeforeMs !== undefined) {
    return session.createdAtMs < cutoff.createdBeforeMs;
  }
  const issued = cutoff.canExempt ? session.issued : session.issuedFirst;
  return compareRevisions(issued, cutoff.revision) < 0;
}

/** Returns the earliest cutoff that covers the session, or undefined if none does. */
export function firstCutoff(
  cutoffs: readonly Cutoff[],
  session: IssuedSession,
): Cutoff | undefined {
  return cutoffs
    .filter((cutoff) => endsSession(cutoff, session))
    .toSorted((a, b) => compareRevisions(a.revision, b.revision))[0];
}

/** Given two cutoffs of the same scope and kind, returns the one that covers more sessions. */
export function strongerCutoff(existing: Cutoff | undefined, added: Cutoff): Cutoff {
  if (existing === undefined) {
    return added;
  }
  const addedCoverage =
    added.createdBeforeMs === undefined || existing.createdBeforeMs === undefined
      ? compareRevisions(added.revision, existing.revision)
      : added.createdBeforeMs - existing.createdBeforeMs;
  return addedCoverage > 0 ? added : existing;
}
