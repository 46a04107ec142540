import { BoundedMap } from "../base/bounded-map.ts";
import type { RevocationEvent } from "../base/event.ts";
import { laterRevision, type Revision } from "../base/revision.ts";
import type { Session, SessionEnd } from "../base/session.ts";
import { type CutoffEffect, Cutoffs, subjectKey, type SessionIdentity } from "./cutoffs.ts";

/**
 * The record that a session has ended. The cache rejects the session without calling the authority.
 */
interface Tombstone {
  readonly revision: Revision;
  readonly sessionEnd: SessionEnd;
  /** The session's tenant, or an empty string if the event did not name it. */
  readonly tenantId: string;
}

/** The maximum number of records of each kind. */
interface KnownRevocationLimits {
  readonly tombstonesMax: number;
  readonly changedSessionsMax: number;
  readonly cutoffsMax: number;
}

/**
 * A bounded record of the revocations and changes that this client has learned of.
 *
 * Dropping a cache entry is not enough, because a validation that was in flight when the event
 * arrived would put it back. Each event is therefore recorded as a tombstone (one session ended), a
 * change (earlier responses for a session or a subject are out of date) or a cutoff (a group of
 * sessions ended). When a record is evicted, its revision is passed to `onEvict`, which must prevent
 * any response computed before that revision from being cached.
 */
export class KnownRevocations {
  readonly #limits: KnownRevocationLimits;
  readonly #tombstones: BoundedMap<string, Tombstone>;
  readonly #lastChangeRevisions: BoundedMap<string, Revision>;
  readonly #cutoffs: Cutoffs;

  constructor(limits: KnownRevocationLimits, onEvict: (revision: Revision) => void) {
    this.#limits = limits;
    this.#tombstones = new BoundedMap(limits.tombstonesMax, (tombstone) => {
      onEvict(tombstone.revision);
    });
    this.#lastChangeRevisions = new BoundedMap(limits.changedSessionsMax, onEvict);
    this.#cutoffs = new Cutoffs(limits.cutoffsMax, onEvict);
  }

  get tombstoneCount(): number {
    return this.#tombstones.size;
  }

  /** True if the records of any kind have reached half of their limit. */
  get isHalfFull(): boolean {
    return (
      this.#tombstones.size >= this.#limits.tombstonesMax / 2 ||
      this.#lastChangeRevisions.size >= this.#limits.changedSessionsMax / 2 ||
      this.#cutoffs.size >= this.#limits.cutoffsMax / 2
    );
  }

  /**
   * Returns a session's tombstone. No response removes it, not even one from a later generation.
   */
  tombstoneOf(sessionId: string): Tombstone | undefined {
    return this.#tombstones.get(sessionId);
  }

  /** Records a tombstone. Returns true if the session had none. */
  addTombstone(sessionId: string, tombstone: Tombstone): boolean {
    const existing = this.#tombstones.get(sessionId);
    this.#tombstones.set(sessionId, {
      revision: laterRevision(existing?.revision, tombstone.revision),
      sessionEnd: existing?.sessionEnd ?? tombstone.sessionEnd,
      tenantId: existing?.tenantId ?? tombstone.tenantId,
    });
    return existing === undefined;
  }

  /** Records that responses before `revision` are out of date, for a session id or a subject key. */
  recordChange(key: string, revision: Revision): void {
    this.#lastChangeRevisions.set(key, laterRevision(this.#lastChangeRevisions.get(key), revision));
  }

  /** Returns the revision before which responses for a session are out of date. */
  lastChangeRevisionOf(sessionId: string): Revision | undefined {
    return this.#lastChangeRevisions.get(sessionId);
  }

  /** Returns the revision before which responses for all of a subject's sessions are out of date. */
  lastSubjectChangeOf({ tenantId, subject }: Session, partition: number): Revision | undefined {
    return this.#lastChangeRevisions.get(subjectKey(partition, tenantId, subject));
  }

  addCutoff(event: RevocationEvent): CutoffEffect {
    return this.#cutoffs.apply(event);
  }

  /** Returns when and why a cutoff ended the session; undefined if none did. */
  cutoffEndOf(session: SessionIdentity, issued: Revision): SessionEnd | undefined {
    return this.#cutoffs.endOf(session, issued);
  }

  /**
   * Returns the revision of the latest cutoff whose scope includes the session, even if it is still
   * live.
   */
  latestCutoffCovering(session: Session, partition: number): Revision | undefined {
    return this.#cutoffs.latestCovering(session, partition);
  }

  clear(): void {
    this.#tombstones.clear();
    this.#lastChangeRevisions.clear();
    this.#cutoffs.clear();
  }
}
