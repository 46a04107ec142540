import type { RevocationEvent } from "../base/event.ts";
import { compareRevisions, type Revision } from "../base/revision.ts";
import { sessionEndOf, subjectKey } from "./cutoffs.ts";
import type { CacheEntry, EntryTable } from "./entry-table.ts";
import type { KnownRevocations } from "./known-revocations.ts";
import type { EventSink } from "./look-back.ts";
import type { PartitionState } from "./partition-state.ts";

/** The sessions that the cache accepted after their revocation, before the event arrived (S-14). */
export interface LateAccepts {
  readonly count: number;
  /**
   * The longest time from a revocation to such a cache hit, in ms. It compares the wall clocks of
   * the store and this machine, so it includes their skew.
   */
  readonly maxMsAfterRevocation: number;
}

/** Applies log events to the cache: records each event and drops the entries that it affects. */
export class EventApplier implements EventSink {
  readonly #entries: EntryTable;
  readonly #revocations: KnownRevocations;
  readonly #partition: (index: number) => PartitionState;
  #lateAccepts: LateAccepts = { count: 0, maxMsAfterRevocation: 0 };

  constructor(
    entries: EntryTable,
    revocations: KnownRevocations,
    partition: (index: number) => PartitionState,
  ) {
    this.#entries = entries;
    this.#revocations = revocations;
    this.#partition = partition;
  }

  get lateAccepts(): LateAccepts {
    return this.#lateAccepts;
  }

  hasSpareCapacity(): boolean {
    return !this.#revocations.isHalfFull;
  }

  /** Applies one event. Returns false if it is a revocation that was already known. */
  apply(event: RevocationEvent): boolean {
    if (event.kind === "changed") return this.#applyChangeEvent(event);
    if (event.target.kind === "session") {
      const { sessionId } = event.target;
      const { revision, tenantId } = event;
      const isNew = this.#revocations.addTombstone(sessionId, {
        revision,
        tenantId,
        sessionEnd: sessionEndOf(event),
      });
      this.#recordHitAfterRevocation(this.#entries.drop(sessionId), event);
      return isNew;
    }
    const { isNew, endsSession } = this.#revocations.addCutoff(event);
    for (const { snapshot } of this.#candidateEntries(event)) {
      if (!endsSession(snapshot.session, snapshot.issued)) continue;
      this.#recordHitAfterRevocation(this.#entries.drop(snapshot.session.sessionId), event);
    }
    return isNew;
  }

  /**
   * Records a change of a subject's sessions (P-38). Raising the floor instead would make every
   * signed session of the partition useless.
   */
  markSubject(tenantId: string, subject: string, revision: Revision): void {
    this.#revocations.recordChange(subjectKey(revision.partition, tenantId, subject), revision);
    this.#partition(revision.partition).recordSubjectChange(revision);
  }

  #applyChangeEvent(event: RevocationEvent): boolean {
    if (event.target.kind === "session") {
      const { sessionId } = event.target;
      this.#revocations.recordChange(sessionId, event.revision);
      const cachedRevision = this.#entries.get(sessionId)?.snapshot.asOf;
      // An entry that was computed at or after the change already reflects it.
      if (cachedRevision !== undefined && compareRevisions(cachedRevision, event.revision) < 0) {
        this.#entries.drop(sessionId);
      }
      return true;
    }
    const { target, tenantId, revision } = event;
    if (target.kind === "subject") this.markSubject(tenantId, target.subject, revision);
    else this.#partition(revision.partition).raiseMinCacheableRevision(revision);
    for (const { snapshot } of this.#candidateEntries(event))
      this.#entries.drop(snapshot.session.sessionId);
    return true;
  }

  #candidateEntries(event: RevocationEvent): readonly CacheEntry[] {
    const { partition } = event.revision;
    if (event.target.kind !== "subject") return this.#entries.entriesOfPartition(partition);
    const entries = this.#entries.entriesOfSubject(event.tenantId, event.target.subject);
    return entries.filter(({ snapshot }) => snapshot.issued.partition === partition);
  }

  #recordHitAfterRevocation(entry: CacheEntry | undefined, event: RevocationEvent): void {
    const lastHitWallMs = entry?.lastHitWallMs;
    if (lastHitWallMs === undefined || event.revokedAtMs === undefined) return;
    const msAfterRevocation = lastHitWallMs - event.revokedAtMs;
    if (msAfterRevocation <= 0) return;
    const { count, maxMsAfterRevocation } = this.#lateAccepts;
    this.#lateAccepts = {
      count: count + 1,
      maxMsAfterRevocation: Math.max(maxMsAfterRevocation, msAfterRevocation),
    };
  }
}
