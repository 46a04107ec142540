import { BoundedMap } from "../base/bounded-map.js";
import type { RevocationEvent } from "../base/event.js";
import { laterRevision, type Revision } from "../base/revision.js";
import type { Session, SessionEnd } from "../base/session.js";
import { type Cut, Cutoffs } from "./cutoffs.js";

/** The record of a session's end. The session is denied without asking. */
interface Tombstone {
  readonly revision: Revision;
  readonly end: SessionEnd;
  /** Empty if the event named none. */
  readonly tenantId: string;
}

/** The bounds of what is remembered. Each is a number of records. */
interface KnownRevocationLimits {
  readonly tombstonesMax: number;
  readonly marksMax: number;
  readonly cutoffsMax: number;
}

/**
 * The revocations and changes that this client has been told of, bounded.
 *
 * Dropping an entry is not enough: a validation that was on its way when the
 * event came would put the entry back. So each event is remembered, as a
 * tombstone (the session ended), a mark (answers before this revision are out of
 * date) or a cutoff (many sessions ended). The revision of a record that is
 * forgotten for lack of room is handed to `onForget`, which must then refuse to
 * keep any answer computed before it.
 */
export class KnownRevocations {
  readonly #tombstones: BoundedMap<string, Tombstone>;
  readonly #marks: BoundedMap<string, Revision>;
  readonly #cutoffs: Cutoffs;

  constructor(limits: KnownRevocationLimits, onForget: (revision: Revision) => void) {
    this.#tombstones = new BoundedMap(limits.tombstonesMax, (tombstone) => {
      onForget(tombstone.revision);
    });
    this.#marks = new BoundedMap(limits.marksMax, onForget);
    this.#cutoffs = new Cutoffs(limits.cutoffsMax, onForget);
  }

  get tombstoneCount(): number {
    return this.#tombstones.size;
  }

  /** Finds the tombstone of a session. No answer removes it, not even one of a later generation. */
  tombstoneOf(sessionId: string): Tombstone | undefined {
    return this.#tombstones.get(sessionId);
  }

  /** Remembers that a session ended. Returns true if that was new. */
  bury(sessionId: string, tombstone: Tombstone): boolean {
    const known = this.#tombstones.get(sessionId);
    this.#tombstones.set(sessionId, {
      revision: laterRevision(known?.revision, tombstone.revision),
      end: known?.end ?? tombstone.end,
      tenantId: known?.tenantId ?? tombstone.tenantId,
    });
    return known === undefined;
  }

  /** Remembers that answers on a session below `revision` are out of date. */
  mark(sessionId: string, revision: Revision): void {
    this.#marks.set(sessionId, laterRevision(this.#marks.get(sessionId), revision));
  }

  /** Finds the revision below which answers on a session are out of date. */
  markOf(sessionId: string): Revision | undefined {
    return this.#marks.get(sessionId);
  }

  /** Remembers the end of many sessions, and returns what it has ended. */
  cut(event: RevocationEvent): Cut {
    return this.#cutoffs.apply(event);
  }

  /** Finds the end of a session that a cutoff ended; undefined if none did. */
  cutoffEndOf(session: Session, issued: Revision): SessionEnd | undefined {
    return this.#cutoffs.endOf(session, issued);
  }

  /** Finds the latest cutoff in whose scope a session is, even if the session lives on. */
  latestCutoffCovering(session: Session, partition: number): Revision | undefined {
    return this.#cutoffs.latestCovering(session, partition);
  }

  clear(): void {
    this.#tombstones.clear();
    this.#marks.clear();
    this.#cutoffs.clear();
  }
}
