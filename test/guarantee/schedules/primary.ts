import type { RevocationEvent } from "#server/session/event.ts";
import { keyDigest } from "#server/session/partition.ts";
import { compareRevisions, type Revision } from "#server/session/revision.ts";
import type { Cutoff } from "#server/session/rules/cutoff.ts";
import { sweepRecords } from "#server/store/memory/cleanup.ts";
import type { CutoffScope } from "#server/store/memory/partition/cutoff-table.ts";
import { MemoryPartition } from "#server/store/memory/partition/memory-partition.ts";
import { revokeSession } from "#server/store/memory/revoke-sessions.ts";
import type { PullResult } from "#server/store/revocation-log.ts";

import { CAUSE, L_MS } from "./constants.ts";
import { createClock, type SimulatedTime } from "./time.ts";

interface CommittedEvent extends RevocationEvent {
  readonly committedAtMs: number;
}

/** A recorded write, which a new primary can apply again. */
interface Change {
  readonly atMs: number;
  /** Must be deterministic. */
  readonly apply: (data: MemoryPartition) => unknown;
  /** The original cutoff, if this write replayed a lost event. */
  readonly cutoff: Revision | undefined;
}

const EVENTS_MAX = 1_000;

/**
 * One partition's primary: the real memory store's data, and the writes that produced it. A
 * failover builds the new primary by applying all but the last writes again.
 */
export class Primary {
  readonly data: MemoryPartition;
  /** The events of all of the partition's primaries, including lost events. */
  readonly committed: CommittedEvent[];
  /** How far the partition's clock is ahead of the true time, in ms. */
  readonly aheadMs: number;
  readonly #partition: number;
  readonly #logRetention: number;
  readonly #time: SimulatedTime;
  readonly #startedAtMs: number;
  readonly #changes: Change[] = [];
  /** Each event's cutoff by event id, because a replayed event keeps its original cutoff. */
  readonly #cutoffs = new Map<string, Revision | undefined>();
  /** The original time of the write that is being applied again. */
  #reapplyAtMs: number | undefined;

  constructor(
    start: {
      readonly partition: number;
      readonly logRetention: number;
      readonly time: SimulatedTime;
      readonly startedAtMs: number;
      readonly aheadMs?: number;
    },
    committed: CommittedEvent[] = [],
  ) {
    this.committed = committed;
    this.aheadMs = start.aheadMs ?? 0;
    this.#partition = start.partition;
    this.#logRetention = start.logRetention;
    this.#time = start.time;
    this.#startedAtMs = start.startedAtMs;
    this.#reapplyAtMs = start.startedAtMs;
    this.data = new MemoryPartition({
      partition: start.partition,
      clock: createClock(() => (this.#reapplyAtMs ?? start.time.nowMs) + this.aheadMs),
      leaseMaxMs: L_MS,
      logRetention: start.logRetention,
      logRetentionMs: Infinity,
      requestsMax: 1,
      audit: { length: 1, retentionMs: 1 },
      onAppend: () => undefined,
    });
    this.#reapplyAtMs = undefined;
  }

  /** True if this timeline contains the event. */
  has(eventId: string): boolean {
    return this.#cutoffs.has(eventId);
  }

  /** True if the session was revoked, or is unknown because its creation was lost. */
  hasEnded(sessionId: string): boolean {
    const record = this.data.records.get(sessionId);
    if (record === undefined) return true;
    const verdict = this.data.statusOf(record, this.#time.nowMs + this.aheadMs);
    return verdict.kind === "dead" && verdict.revision !== undefined;
  }

  /** Applies and records a write. */
  change<T>(apply: (data: MemoryPartition) => T, cutoff?: Revision): T {
    const before = this.data.log.head;
    this.#changes.push({ atMs: this.#reapplyAtMs ?? this.#time.nowMs, apply, cutoff });
    const result = apply(this.data);
    for (const event of this.data.log.pull(before, EVENTS_MAX).events) {
      this.#cutoffs.set(event.eventId, event.cutoff && (cutoff ?? event.cutoff));
      if (this.#reapplyAtMs === undefined) {
        this.committed.push({ ...event, committedAtMs: this.#time.nowMs });
      }
    }
    return result;
  }

  pull(from: Revision | undefined, limit: number): PullResult {
    const result = this.data.log.pull(from, limit);
    const events = result.events.map((event) => {
      const cutoff = this.#cutoffs.get(event.eventId);
      return cutoff === undefined ? event : { ...event, cutoff };
    });
    return { ...result, events };
  }

  /** Builds the next primary, which lacks the last writes and starts a new generation. */
  successor(lostChanges: number): Primary {
    const next = new Primary(
      {
        partition: this.#partition,
        logRetention: this.#logRetention,
        time: this.#time,
        startedAtMs: this.#startedAtMs,
        aheadMs: this.aheadMs,
      },
      this.committed,
    );
    const kept = Math.max(0, this.#changes.length - lostChanges);
    for (const { atMs, apply, cutoff } of this.#changes.slice(0, kept)) {
      next.#reapplyAtMs = atMs;
      next.change(apply, cutoff);
    }
    next.#reapplyAtMs = undefined;
    // Exceed every known generation, even if the write that opened it was lost.
    const opened = this.data.log.head.generation + 1;
    const generation = Math.max(opened, (this.#time.nowMs + this.aheadMs) * 1_000);
    next.change((data) => {
      data.log.fork(generation, 0);
    });
    return next;
  }

  /**
   * Replays the events that this timeline lacks, as `server/lua/reassert_events.lua` does: latest
   * first, each under its own id. A cutoff ends the sessions issued before its original revision,
   * even those that a later cutoff exempted, and no later login.
   */
  replay(events: readonly RevocationEvent[]): void {
    const latestFirst = events.toSorted((one, other) =>
      compareRevisions(other.revision, one.revision),
    );
    for (const event of latestFirst) this.#replayEvent(event);
  }

  #replayEvent(event: RevocationEvent): void {
    const { eventId, target } = event;
    if (target.kind === "session") {
      const { sessionId } = target;
      const rest = { presentedDigest: undefined, request: undefined, cause: CAUSE };
      this.change((data) => revokeSession(data, { sessionId, eventId, ...rest }));
      return;
    }
    this.change((data) => {
      replayCutoff(data, event);
    }, event.cutoff);
  }
}

function replayCutoff(data: MemoryPartition, event: RevocationEvent): void {
  const { target } = event;
  const scope = scopeOf(event);
  if (scope.kind === "subject" && data.indexOf(scope.subjectKey) === undefined) return;
  const revision = event.cutoff ?? event.revision;
  const createdBeforeMs = target.kind === "tenant" ? target.createdBeforeMs : undefined;
  if (isInForce(data, scope, { revision, createdBeforeMs })) {
    if (scope.kind === "subject") revokeLaterExemptions(data, event, { ...scope, revision });
    return;
  }
  data.append({ ...event, cutoff: event.cutoff !== undefined });
  if (target.kind !== "subject" && createdBeforeMs === undefined) {
    const { generation, sequence } = data.log.head;
    const eventId = `${event.eventId}.${generation}-${sequence}`;
    data.append({ ...event, eventId, kind: "changed", cutoff: false });
  }
  for (const sessionId of target.kind === "subject" ? target.except : []) {
    const exempted = data.records.get(sessionId);
    const isLive = exempted !== undefined && data.statusOf(exempted, data.now()).kind === "live";
    if (isLive && compareRevisions(exempted.issued, revision) < 0) exempted.issued = revision;
  }
  const end = { ...CAUSE, atMs: event.atMs };
  data.cutoffs.add(scope, { revision, createdBeforeMs, end });
  sweepRecords(data, [...data.records.values()]);
}

/** Revokes the sessions that a lost cutoff had ended and a later subject cutoff exempted. */
function revokeLaterExemptions(
  data: MemoryPartition,
  { eventId, target, atMs }: RevocationEvent,
  { subjectKey, revision }: { readonly subjectKey: string; readonly revision: Revision },
): void {
  const exempted = target.kind === "subject" ? target.except : [];
  for (const record of data.records.values()) {
    const { sessionId, issuedFirst } = record;
    if (record.subjectKey !== subjectKey || exempted.includes(sessionId)) continue;
    if (compareRevisions(issuedFirst, revision) >= 0) continue;
    const verdict = data.statusOf(record, data.now());
    if (verdict.kind === "dead" && verdict.revision !== undefined) continue;
    const end = { ...CAUSE, atMs };
    data.revoke(record, { end, eventId: `${eventId}.${sessionId}`, audit: undefined });
  }
}

/** True if an existing cutoff covers the newest session that this one would, and so all others. */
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
