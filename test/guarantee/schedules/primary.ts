import type { RevocationEvent } from "#server/session/event.js";
import { keyDigest } from "#server/session/partition.js";
import { compareRevisions, type Revision } from "#server/session/revision.js";
import type { Cutoff } from "#server/session/rules/cutoff.js";
import { sweepRecords } from "#server/store/memory/cleanup.js";
import type { CutoffScope } from "#server/store/memory/partition/cutoff-table.js";
import { MemoryPartition } from "#server/store/memory/partition/memory-partition.js";
import { revokeSession } from "#server/store/memory/revoke-sessions.js";
import type { PullResult } from "#server/store/revocation-log.js";

import { CAUSE, L_MS } from "./constants.js";
import { createClock, type WorldTime } from "./time.js";

/** An event, and the time of its commit. */
interface CommittedEvent extends RevocationEvent {
  readonly committedAtMs: number;
}

/** A change of the data, so that it can be made again in another copy of them. */
interface Change {
  readonly atMs: number;
  /** Does the same to the same data each time. */
  readonly apply: (data: MemoryPartition) => unknown;
  /** The original cutoff of an event that the change said again. */
  readonly cutoff: Revision | undefined;
}

const EVENTS_MAX = 1_000;

/**
 * The primary of one partition: the shipped data of the memory store, and the changes that made
 * them. Another one takes over by making all but the last of these again.
 */
export class Primary {
  readonly data: MemoryPartition;
  /** The events of every primary that the partition had, those that were lost as well. */
  readonly committed: CommittedEvent[];
  readonly #partition: number;
  readonly #logRetention: number;
  readonly #time: WorldTime;
  readonly #startedAtMs: number;
  readonly #changes: Change[] = [];
  /** The cutoff of each event that has one, by event id: an event that is said again keeps it. */
  readonly #cutoffs = new Map<string, Revision | undefined>();
  /** The time of a change that is made again. */
  #againAtMs: number | undefined;

  constructor(
    start: {
      readonly partition: number;
      readonly logRetention: number;
      readonly time: WorldTime;
      readonly startedAtMs: number;
    },
    committed: CommittedEvent[] = [],
  ) {
    this.committed = committed;
    this.#partition = start.partition;
    this.#logRetention = start.logRetention;
    this.#time = start.time;
    this.#startedAtMs = start.startedAtMs;
    this.#againAtMs = start.startedAtMs;
    this.data = new MemoryPartition({
      partition: start.partition,
      clock: createClock(() => this.#againAtMs ?? start.time.nowMs),
      leaseMaxMs: L_MS,
      logRetention: start.logRetention,
      logRetentionMs: Infinity,
      requestsMax: 1,
      audit: { length: 1, retentionMs: 1 },
      onAppend: () => undefined,
    });
    this.#againAtMs = undefined;
  }

  /** True if this history has an event. */
  has(eventId: string): boolean {
    return this.#cutoffs.has(eventId);
  }

  /** True if a session was revoked, or is not known: its creation was lost. */
  hasEnded(sessionId: string): boolean {
    const record = this.data.records.get(sessionId);
    if (record === undefined) return true;
    const verdict = this.data.statusOf(record, this.#time.nowMs);
    return verdict.kind === "dead" && verdict.revision !== undefined;
  }

  /** Changes the data, and remembers the change. */
  change<T>(apply: (data: MemoryPartition) => T, cutoff?: Revision): T {
    const before = this.data.log.head;
    this.#changes.push({ atMs: this.#againAtMs ?? this.#time.nowMs, apply, cutoff });
    const result = apply(this.data);
    for (const event of this.data.log.pull(before, EVENTS_MAX).events) {
      this.#cutoffs.set(event.eventId, event.cutoff && (cutoff ?? event.cutoff));
      if (this.#againAtMs === undefined) {
        this.committed.push({ ...event, committedAtMs: this.#time.nowMs });
      }
    }
    return result;
  }

  /** Reads the log. */
  pull(from: Revision | undefined, limit: number): PullResult {
    const result = this.data.log.pull(from, limit);
    const events = result.events.map((event) => {
      const cutoff = this.#cutoffs.get(event.eventId);
      return cutoff === undefined ? event : { ...event, cutoff };
    });
    return { ...result, events };
  }

  /** The primary that takes over, without the last changes and in a generation of its own. */
  successor(lostChanges: number): Primary {
    const next = new Primary(
      {
        partition: this.#partition,
        logRetention: this.#logRetention,
        time: this.#time,
        startedAtMs: this.#startedAtMs,
      },
      this.committed,
    );
    const kept = Math.max(0, this.#changes.length - lostChanges);
    for (const { atMs, apply, cutoff } of this.#changes.slice(0, kept)) {
      next.#againAtMs = atMs;
      next.change(apply, cutoff);
    }
    next.#againAtMs = undefined;
    // Above every generation that anybody knows, also where the change that opened it was lost.
    const opened = this.data.log.head.generation + 1;
    const generation = Math.max(opened, this.#time.nowMs * 1_000);
    next.change((data) => {
      data.log.fork(generation, 0);
    });
    return next;
  }

  /**
   * Says again events that this history lacks, as `server/lua/reassert_events.lua` does: the latest
   * first, each under its own id, and a cutoff ends what was issued before its original revision
   * and no login since. Who was spared by somebody that did not know of the cutoff is no exception.
   */
  sayAgain(events: readonly RevocationEvent[]): void {
    const latestFirst = events.toSorted((one, other) =>
      compareRevisions(other.revision, one.revision),
    );
    for (const event of latestFirst) this.#sayOneAgain(event);
  }

  #sayOneAgain(event: RevocationEvent): void {
    const { eventId, target } = event;
    if (target.kind === "session") {
      const { sessionId } = target;
      const rest = { presentedDigest: undefined, request: undefined, cause: CAUSE };
      this.change((data) => revokeSession(data, { sessionId, eventId, ...rest }));
      return;
    }
    this.change((data) => {
      cutAgain(data, event);
    }, event.cutoff);
  }
}

function cutAgain(data: MemoryPartition, event: RevocationEvent): void {
  const { target } = event;
  const scope = scopeOf(event);
  if (scope.kind === "subject" && data.indexOf(scope.subjectKey) === undefined) return;
  const revision = event.cutoff ?? event.revision;
  const createdBeforeMs = target.kind === "tenant" ? target.createdBeforeMs : undefined;
  if (isInForce(data, scope, { revision, createdBeforeMs })) {
    if (scope.kind === "subject") endSparedSince(data, event, { ...scope, revision });
    return;
  }
  data.append({ ...event, cutoff: event.cutoff !== undefined });
  if (target.kind !== "subject" && createdBeforeMs === undefined) {
    const { generation, sequence } = data.log.head;
    const eventId = `${event.eventId}.${generation}-${sequence}`;
    data.append({ ...event, eventId, kind: "changed", cutoff: false });
  }
  for (const sessionId of target.kind === "subject" ? target.except : []) {
    const spared = data.records.get(sessionId);
    const isLive = spared !== undefined && data.statusOf(spared, data.now()).kind === "live";
    if (isLive && compareRevisions(spared.issued, revision) < 0) spared.issued = revision;
  }
  const end = { ...CAUSE, atMs: event.atMs };
  data.cutoffs.add(scope, { revision, createdBeforeMs, end });
  sweepRecords(data, [...data.records.values()]);
}

/** Ends whom a later cutoff of the subject spared, and a lost one had ended. */
function endSparedSince(
  data: MemoryPartition,
  { eventId, target, atMs }: RevocationEvent,
  { subjectKey, revision }: { readonly subjectKey: string; readonly revision: Revision },
): void {
  const spared = target.kind === "subject" ? target.except : [];
  for (const record of data.records.values()) {
    const { sessionId, issuedFirst } = record;
    if (record.subjectKey !== subjectKey || spared.includes(sessionId)) continue;
    if (compareRevisions(issuedFirst, revision) >= 0) continue;
    const verdict = data.statusOf(record, data.now());
    if (verdict.kind === "dead" && verdict.revision !== undefined) continue;
    const end = { ...CAUSE, atMs };
    data.revoke(record, { end, eventId: `${eventId}.${sessionId}`, audit: undefined });
  }
}

/** True if a cutoff is in force that ends all that this one would: whoever it ends last has ended. */
function isInForce(
  data: MemoryPartition,
  scope: CutoffScope,
  { revision, createdBeforeMs }: Pick<Cutoff, "revision" | "createdBeforeMs">,
): boolean {
  const [issued, createdAtMs] =
    createdBeforeMs === undefined
      ? [{ ...revision, sequence: revision.sequence - 0.5 }, Infinity]
      : [{ ...revision, generation: Infinity }, createdBeforeMs - 0.5];
  const keys = { subjectKey: undefined, tenantKey: "", clientKey: "", ...scope };
  return data.cutoffs.find(keys, { issued, issuedFirst: issued, createdAtMs }) !== undefined;
}

function scopeOf({ tenantId, target }: RevocationEvent): CutoffScope {
  if (target.kind === "subject") {
    return { kind: "subject", subjectKey: keyDigest(tenantId, target.subject) };
  }
  return target.kind === "tenant"
    ? { kind: "tenant", tenantKey: keyDigest(tenantId) }
    : { kind: "all" };
}
