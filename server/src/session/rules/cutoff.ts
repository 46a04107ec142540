import type { SessionEnd } from "../outcome.js";
import { compareRevisions, type Revision } from "../revision.js";

/*
 * Ends many sessions at once by a single fact instead of one write for each.
 *
 * A cutoff says "every session issued before this revision has ended". It costs the
 * same for three sessions and for a million, it is one atomic step, and it leaves
 * no window in which a login slips between the listing and the writing. The
 * comparison is strict: a session that is created right after "log out
 * everywhere", in the same millisecond, carries the cutoff's own revision as its
 * head and lives (F-10), which a comparison of clocks cannot tell.
 *
 * Only the greatest cutoff of a scope is kept. Putting an older one over a newer
 * one would bring sessions back to life.
 *
 * A cutoff of a subject may exempt one session, by issuing it anew at its own revision.
 * That exempts it from no other cutoff, so those of more than a subject compare with where
 * it was issued first.
 *
 * The memory store runs this. In Redis `lua/lib/cutoff.lua` does, and
 * `test/contract/rules/cutoff.ts` holds both to the same rows.
 */

/** A cutoff in force, with the end that its sessions show. */
export interface Cutoff {
  /** The event that set it. */
  readonly revision: Revision;
  /**
   * Undefined: it covers the sessions issued before `revision`. Otherwise it covers
   * those created before this instant of the store's clock.
   */
  readonly createdBeforeMs: number | undefined;
  /** True for the cutoff of a subject. */
  readonly canExempt: boolean;
  readonly end: SessionEnd;
}

/** The session's side of the comparison with a cutoff. */
export interface IssuedSession {
  /** The head when it was created, or the revision of the event that exempted it last. */
  readonly issued: Revision;
  /** The head when it was created. */
  readonly issuedFirst: Revision;
  readonly createdAtMs: number;
}

/** True if the cutoff ends the session. */
function isUnder(cutoff: Cutoff, session: IssuedSession): boolean {
  if (cutoff.createdBeforeMs !== undefined) {
    return session.createdAtMs < cutoff.createdBeforeMs;
  }
  const issued = cutoff.canExempt ? session.issued : session.issuedFirst;
  return compareRevisions(issued, cutoff.revision) < 0;
}

/** The first of some cutoffs that ended the session; undefined where none covers it. */
export function firstCutoff(
  cutoffs: readonly Cutoff[],
  session: IssuedSession,
): Cutoff | undefined {
  return cutoffs
    .filter((cutoff) => isUnder(cutoff, session))
    .toSorted((a, b) => compareRevisions(a.revision, b.revision))[0];
}

/** Of two cutoffs of one scope and kind, the one that ends more. */
export function strongerCutoff(existing: Cutoff | undefined, added: Cutoff): Cutoff {
  if (existing === undefined) {
    return added;
  }
  const addedReach =
    added.createdBeforeMs === undefined || existing.createdBeforeMs === undefined
      ? compareRevisions(added.revision, existing.revision)
      : added.createdBeforeMs - existing.createdBeforeMs;
  return addedReach > 0 ? added : existing;
}
