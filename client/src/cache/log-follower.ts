import type { Reset, RevocationEvent, SyncReply, WatchMessage } from "../base/event.ts";
import type { Instant } from "../base/instant.ts";
import {
  compareRevisions,
  PARTITION_COUNT,
  type Revision,
  type RevisionRange,
} from "../base/revision.ts";
import { type EventSink, LookBack } from "./look-back.ts";
import { type Lease, leaseHolds, PartitionState } from "./partition-state.ts";

type ResetCause = "first" | "gap" | "new-generation" | "too-old" | "history-forked";

/** The new events and partition resets from one message, for followers and listeners. */
export interface LogChanges {
  /** The events that were not already known, in the order in which they were applied. */
  readonly events: RevocationEvent[];
  /** The partitions in which events may have been missed. */
  readonly resets: { readonly partition: number; readonly cause: ResetCause }[];
}

export interface PendingSync {
  /**
   * When the request was sent. The lease counts from this time, because the response may be that
   * old.
   */
  readonly sentAt: Instant;
  /** The log position that the request resumes from. */
  readonly position: readonly Revision[];
  /** The floors to read back from, until the look-back has ended (P-173). */
  readonly lookBack: readonly Revision[] | undefined;
}

/** The lease that a Sync response grants, and the time at which it arrived. */
interface LeaseGrant {
  /** The lease duration, capped at this client's own staleness bound, in ms. */
  readonly leaseDurationMs: number;
  /** The arrival time. It is used only to detect an already expired lease, never to start one. */
  readonly now: Instant;
}

export interface SyncResult {
  readonly changes: LogChanges;
  /** The number of partitions whose lease it renewed. */
  readonly renewedLeaseCount: number;
  /**
   * True if the log has more events than the response held, so the next Sync should follow
   * immediately.
   */
  readonly hasMoreEvents: boolean;
  /** True if the response lowered a floor, and the next Sync may lower it further. */
  readonly hasMorePast: boolean;
}

function noChanges(): LogChanges {
  return { events: [], resets: [] };
}

/**
 * Tracks the client's position in each partition's log. The ranges in stream messages and Sync
 * responses may arrive out of order, twice or with gaps.
 */
export class LogFollower {
  readonly partitions: readonly PartitionState[] = Array.from(
    { length: PARTITION_COUNT },
    () => new PartitionState(),
  );
  readonly #sink: EventSink;
  readonly #lookBack: LookBack;

  /** Starts without a position. `sink` receives each event after the position once, in order. */
  constructor(sink: EventSink) {
    this.#sink = sink;
    this.#lookBack = new LookBack(this.partitions, sink);
  }

  /** Returns the state of a partition. Its number was checked when it was decoded. */
  partition(index: number): PartitionState {
    const partitionState = this.partitions[index];
    if (partitionState === undefined)
      throw new RangeError(`Invalid partition ${index}: expected 0 to 15`);
    return partitionState;
  }

  /**
   * Returns the client's log position: the last applied revision of each partition that has one.
   */
  position(): readonly Revision[] {
    return this.partitions.flatMap((partitionState) => partitionState.appliedRevision ?? []);
  }

  /** Applies a watch stream message. It can advance log positions but never renews a lease. */
  applyMessage(message: WatchMessage): LogChanges {
    const changes = noChanges();
    switch (message.kind) {
      case "opened":
        this.#applyReset({ at: message.position, reason: "unspecified" }, changes);
        break;
      case "batch":
        this.#applyRanges(message.ranges, message.events, changes);
        break;
      case "progress":
        this.#applyRanges(message.ranges, [], changes);
        break;
      case "reset":
        this.#applyReset(message.reset, changes);
        break;
      case "goaway":
        break;
    }
    return changes;
  }

  /** Starts a Sync: its lease counts from `now`. */
  beginSync(now: Instant): PendingSync {
    return { sentAt: now, position: this.position(), lookBack: this.#lookBack.floors() };
  }

  /**
   * Applies a Sync response, and renews the lease of each partition that has caught up with its
   * head.
   */
  applySync(request: PendingSync, reply: SyncReply, grant: LeaseGrant): SyncResult {
    const { leaseDurationMs, now } = grant;
    const changes = noChanges();
    for (const reset of reply.resets) this.#applyReset(reset, changes);
    this.#applyRanges(reply.ranges, reply.events, changes);
    let renewedLeaseCount = 0;
    let hasMoreEvents = false;
    for (const head of reply.heads) {
      const partitionState = this.partition(head.partition);
      this.#resetIfNewGeneration(partitionState, head, changes);
      const isCurrentHead =
        partitionState.recordHead(head) && isAtOrAfterPosition(head, request.position);
      if (isCurrentHead && partitionState.hasReached(head)) {
        const storeTimeMs = partitionTimeMs(reply, head.partition);
        const lease = { sentAt: request.sentAt, leaseDurationMs, storeTimeMs };
        this.#renewLease(partitionState, lease);
        if (leaseHolds(lease, now)) renewedLeaseCount += 1;
      } else if (isCurrentHead) {
        hasMoreEvents = true;
      }
    }
    const hasMorePast = this.#lookBack.apply(reply);
    return { changes, renewedLeaseCount, hasMoreEvents, hasMorePast };
  }

  /** True if every partition's lease holds at `now`. */
  isFresh(now: Instant): boolean {
    return this.partitions.every(({ lease }) => {
      return lease !== undefined && leaseHolds(lease, now);
    });
  }

  #renewLease(partitionState: PartitionState, lease: Lease): void {
    if (
      partitionState.lease === undefined ||
      lease.sentAt.monotonicMs >= partitionState.lease.sentAt.monotonicMs
    ) {
      partitionState.renew(lease);
    }
  }

  /** Resets a partition to `head` if it has no position yet or `head` is in a newer generation. */
  #resetIfNewGeneration(partitionState: PartitionState, head: Revision, changes: LogChanges): void {
    const { appliedRevision } = partitionState;
    if (appliedRevision !== undefined && head.generation <= appliedRevision.generation) return;
    if (partitionState.reset(head)) {
      const cause = appliedRevision === undefined ? "first" : "new-generation";
      changes.resets.push({ partition: head.partition, cause });
    }
  }

  #applyReset(reset: Reset, changes: LogChanges): void {
    for (const resetRevision of reset.at) {
      const partitionState = this.partition(resetRevision.partition);
      const cause = resetCause(reset, partitionState.appliedRevision, resetRevision);
      if (partitionState.reset(resetRevision))
        changes.resets.push({ partition: resetRevision.partition, cause });
    }
  }

  #applyRanges(
    ranges: readonly RevisionRange[],
    events: readonly RevocationEvent[],
    changes: LogChanges,
  ): void {
    for (const range of ranges) {
      const { partition } = range.through;
      const partitionEvents = events.filter((event) => event.revision.partition === partition);
      this.#applyRange(range, partitionEvents, changes);
    }
  }

  #applyRange(range: RevisionRange, events: readonly RevocationEvent[], changes: LogChanges): void {
    const partitionState = this.partition(range.through.partition);
    const { appliedRevision } = partitionState;
    if (appliedRevision !== undefined && compareRevisions(range.through, appliedRevision) <= 0)
      return;
    // Events after a gap are still true, and applying them can only reject sessions sooner.
    for (const event of events) {
      const isNew =
        appliedRevision === undefined || compareRevisions(event.revision, appliedRevision) > 0;
      if (isNew && rangeContains(range, event.revision) && this.#sink.apply(event)) {
        changes.events.push(event);
      }
    }
    const isGapless =
      appliedRevision !== undefined && compareRevisions(range.fromExclusive, appliedRevision) <= 0;
    if (isGapless && range.through.generation === appliedRevision.generation) {
      partitionState.advance(range.through);
      return;
    }
    const cause = appliedRevision === undefined ? "first" : isGapless ? "new-generation" : "gap";
    if (partitionState.reset(range.through)) {
      changes.resets.push({ partition: range.through.partition, cause });
    }
  }
}

function partitionTimeMs(
  { storeTimeMs, partitionLagsMs }: SyncReply,
  partition: number,
): number | undefined {
  return storeTimeMs === undefined ? undefined : storeTimeMs - (partitionLagsMs?.[partition] ?? 0);
}

function rangeContains(range: RevisionRange, revision: Revision): boolean {
  return (
    compareRevisions(revision, range.fromExclusive) > 0 &&
    compareRevisions(revision, range.through) <= 0
  );
}

/** True if a head is not older than the position that the client had when it sent the Sync. */
function isAtOrAfterPosition(head: Revision, position: readonly Revision[]): boolean {
  const appliedRevisionAtSend = position.find((revision) => revision.partition === head.partition);
  return appliedRevisionAtSend === undefined || compareRevisions(head, appliedRevisionAtSend) >= 0;
}

function resetCause(
  reset: Reset,
  appliedRevision: Revision | undefined,
  resetRevision: Revision,
): ResetCause {
  if (reset.reason !== "unspecified") return reset.reason;
  if (appliedRevision === undefined) return "first";
  return resetRevision.generation === appliedRevision.generation ? "gap" : "new-generation";
}
