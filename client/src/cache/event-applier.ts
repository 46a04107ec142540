import type { RevocationEvent } from "../base/event.js";
import { compareRevisions, type Revision } from "../base/revision.js";
import type { SessionEnd } from "../base/session.js";
import type { CacheEntry, EntryTable } from "./entry-table.js";
import type { KnownRevocations } from "./known-revocations.js";

/** The sessions that the cache accepted after their revocation, before the event arrived (S-14). */
export interface LateAccepts {
  readonly count: number;
  /**
   * The longest time from a revocation to such a cache hit, in ms. It compares the wall clocks of
   * the store and this machine, so it includes their skew.
   */
  readonly ageMaxMs: number;
}

/** Applies log events to the cache: records each event and drops the entries that it affects. */
export class EventApplier {
  readonly #entries: EntryTable;
  readonly #revocations: KnownRevocations;
  readonly #raiseFloor: (revision: Revision) => void;
  #lateAccepts: LateAccepts = { count: 0, ageMaxMs: 0 };

  constructor(
    entries: EntryTable,
    revocations: KnownRevocations,
    raiseFloor: (revision: Revision) => void,
  ) {
    this.#entries = entries;
    this.#revocations = revocations;
    this.#raiseFloor = raiseFloor;
  }

  get lateAccepts(): LateAccepts {
    return this.#lateAccepts;
  }

  /** Applies one event. Returns false if it is a revocation that was already known. */
  apply(event: RevocationEvent): boolean {
    if (event.kind === "changed") return this.#applyChange(event);
    if (event.target.kind === "session") {
      const { sessionId } = event.target;
      const { revision, tenantId } = event;
      const isNew = this.#revocations.addTombstone(sessionId, {
        revision,
        tenantId,
        end: endOf(event),
      });
      this.#recordLateAccept(this.#entries.drop(sessionId), event);
      return isNew;
    }
    const { isNew, hasEnded } = this.#revocations.addCutoff(event);
    for (const { snapshot } of this.#candidateEntries(event)) {
      if (!hasEnded(snapshot.session, snapshot.issued)) continue;
      this.#recordLateAccept(this.#entries.drop(snapshot.session.sessionId), event);
    }
    return isNew;
  }

  #applyChange(event: RevocationEvent): boolean {
    if (event.target.kind === "session") {
      const { sessionId } = event.target;
      this.#revocations.mark(sessionId, event.revision);
      const asOf = this.#entries.get(sessionId)?.snapshot.asOf;
      // An entry that was computed at or after the change already reflects it.
      if (asOf !== undefined && compareRevisions(asOf, event.revision) < 0) {
        this.#entries.drop(sessionId);
      }
      return true;
    }
    this.#raiseFloor(event.revision);
    for (const { snapshot } of this.#candidateEntries(event))
      this.#entries.drop(snapshot.session.sessionId);
    return true;
  }

  #candidateEntries(event: RevocationEvent): readonly CacheEntry[] {
    const { partition } = event.revision;
    if (event.target.kind !== "subject") return this.#entries.ofPartition(partition);
    const entries = this.#entries.ofSubject(event.tenantId, event.target.subject);
    return entries.filter(({ snapshot }) => snapshot.issued.partition === partition);
  }

  #recordLateAccept(entry: CacheEntry | undefined, event: RevocationEvent): void {
    const lastHitWallMs = entry?.lastHitWallMs;
    if (lastHitWallMs === undefined || event.revokedAtMs === undefined) return;
    const lateMs = lastHitWallMs - event.revokedAtMs;
    if (lateMs <= 0) return;
    const { count, ageMaxMs } = this.#lateAccepts;
    this.#lateAccepts = { count: count + 1, ageMaxMs: Math.max(ageMaxMs, lateMs) };
  }
}

/** Returns when and why an event ended its sessions. */
export function endOf(event: RevocationEvent): SessionEnd {
  return {
    reason: event.reason,
    atMs: event.revokedAtMs,
    initiatingEntity: event.initiatingEntity,
    reasonUser: "",
  };
}
