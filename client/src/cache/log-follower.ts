import type { Reset, RevocationEvent, SyncReply, WatchMessage } from "../base/event.js";
import type { Instant } from "../base/instant.js";
import {
  compareRevisions,
  PARTITION_COUNT,
  type Revision,
  type RevisionRange,
} from "../base/revision.js";
import { leaseHolds, PartitionState } from "./partition-state.js";

/** The cause of a partition's reset. */
type ResetCause = "first" | "gap" | "new-generation" | "too-old" | "history-forked";

/** The changes that a message brought, for followers and listeners. */
export interface Changes {
  /** The events that told something new, in the order they were applied. */
  readonly events: RevocationEvent[];
  /** The partitions in which events may have been missed. */
  readonly resets: { readonly partition: number; readonly cause: ResetCause }[];
}

/** A Sync on its way. */
export interface PendingSync {
  /** The time from which the lease counts: the reply may be as old as its request. */
  readonly sentAt: Instant;
  /** The position when it was sent, which it asks to continue. */
  readonly position: readonly Revision[];
}

/** The arrival of the reply to a Sync. */
interface SyncReceipt {
  /** The bound that the reply grants here, in ms. */
  readonly grantedMs: number;
  /** The time of the arrival. It can show that a lease has lapsed already, never that it is young. */
  readonly now: Instant;
}

/** The result of a Sync. */
export interface SyncResult {
  readonly changes: Changes;
  /** The number of partitions whose lease it renewed. */
  readonly renewed: number;
  /** True if the authority has more than the reply held: ask again at once. */
  readonly hasMore: boolean;
}

/** Starts an empty list of changes. */
function noChanges(): Changes {
  return { events: [], resets: [] };
}

/**
 * Follows the log of each partition by the pieces of it that messages bring, in
 * any order, doubled or with holes.
 */
export class LogFollower {
  readonly partitions: readonly PartitionState[] = Array.from(
    { length: PARTITION_COUNT },
    () => new PartitionState(),
  );
  readonly #applyEvent: (event: RevocationEvent) => boolean;

  /** Starts without a position. `applyEvent` gets each event once, in order; true means it was new. */
  constructor(applyEvent: (event: RevocationEvent) => boolean) {
    this.#applyEvent = applyEvent;
  }

  /** Returns the state of a partition. Its number was checked when it was decoded. */
  partition(index: number): PartitionState {
    const state = this.partitions[index];
    if (state === undefined) throw new RangeError(`Invalid partition ${index}: expected 0 to 15`);
    return state;
  }

  /** Returns what has been applied, at most one revision for a partition. */
  position(): readonly Revision[] {
    return this.partitions.flatMap((state) => state.applied ?? []);
  }

  /** Applies a message of the stream. It moves positions and renews no lease. */
  applyMessage(message: WatchMessage): Changes {
    const changes = noChanges();
    switch (message.kind) {
      case "opened":
        this.#resetAll({ at: message.position, reason: "unspecified" }, changes);
        break;
      case "batch":
        this.#applyRanges(message.ranges, message.events, changes);
        break;
      case "progress":
        this.#applyRanges(message.ranges, [], changes);
        break;
      case "reset":
        this.#resetAll(message.reset, changes);
        break;
      case "goaway":
        break;
    }
    return changes;
  }

  /** Starts a Sync: its lease counts from `now`. */
  ask(now: Instant): PendingSync {
    return { sentAt: now, position: this.position() };
  }

  /** Applies the reply to a Sync, then renews the leases that its heads prove. */
  applySync(request: PendingSync, reply: SyncReply, receipt: SyncReceipt): SyncResult {
    const { grantedMs, now } = receipt;
    const changes = noChanges();
    for (const reset of reply.resets) this.#resetAll(reset, changes);
    this.#applyRanges(reply.ranges, reply.events, changes);
    let renewed = 0;
    let hasMore = false;
    for (const head of reply.heads) {
      const state = this.partition(head.partition);
      this.#followGeneration(state, head, changes);
      const proves = state.noteHead(head) && isNotBefore(head, request.position);
      if (proves && state.hasReached(head)) {
        this.#renew(state, { sentAt: request.sentAt, grantedMs });
        if (leaseHolds({ sentAt: request.sentAt, grantedMs }, now)) renewed += 1;
      } else if (proves) {
        hasMore = true;
      }
    }
    return { changes, renewed, hasMore };
  }

  /** True if every partition's lease holds at `now`. */
  isFresh(now: Instant): boolean {
    return this.partitions.every(({ lease }) => {
      return lease !== undefined && leaseHolds(lease, now);
    });
  }

  #renew(state: PartitionState, lease: { sentAt: Instant; grantedMs: number }): void {
    if (state.lease === undefined || lease.sentAt.monotonicMs >= state.lease.sentAt.monotonicMs) {
      state.renew(lease);
    }
  }

  /** Resets a partition to a head of a newer generation, or to its first head. */
  #followGeneration(state: PartitionState, head: Revision, changes: Changes): void {
    const { applied } = state;
    if (applied !== undefined && head.generation <= applied.generation) return;
    if (state.reset(head)) {
      const cause = applied === undefined ? "first" : "new-generation";
      changes.resets.push({ partition: head.partition, cause });
    }
  }

  #resetAll(reset: Reset, changes: Changes): void {
    for (const at of reset.at) {
      const state = this.partition(at.partition);
      const cause = resetCause(reset, state.applied, at);
      if (state.reset(at)) changes.resets.push({ partition: at.partition, cause });
    }
  }

  #applyRanges(
    ranges: readonly RevisionRange[],
    events: readonly RevocationEvent[],
    changes: Changes,
  ): void {
    for (const range of ranges) {
      const { partition } = range.through;
      const own = events.filter((event) => event.revision.partition === partition);
      this.#applyRange(range, own, changes);
    }
  }

  #applyRange(range: RevisionRange, events: readonly RevocationEvent[], changes: Changes): void {
    const state = this.partition(range.through.partition);
    const { applied } = state;
    if (applied !== undefined && compareRevisions(range.through, applied) <= 0) return;
    // Events behind a hole are no less true. Applying them only denies sooner.
    for (const event of events) {
      const isNew = applied === undefined || compareRevisions(event.revision, applied) > 0;
      if (isNew && contains(range, event.revision) && this.#applyEvent(event)) {
        changes.events.push(event);
      }
    }
    const isGapless = applied !== undefined && compareRevisions(range.fromExclusive, applied) <= 0;
    if (isGapless && range.through.generation === applied.generation) {
      state.advance(range.through);
      return;
    }
    const cause = applied === undefined ? "first" : isGapless ? "new-generation" : "gap";
    if (state.reset(range.through)) {
      changes.resets.push({ partition: range.through.partition, cause });
    }
  }
}

function contains(range: RevisionRange, revision: Revision): boolean {
  return (
    compareRevisions(revision, range.fromExclusive) > 0 &&
    compareRevisions(revision, range.through) <= 0
  );
}

/** True if a head is not below what had been applied when it was asked for. */
function isNotBefore(head: Revision, position: readonly Revision[]): boolean {
  const known = position.find((revision) => revision.partition === head.partition);
  return known === undefined || compareRevisions(head, known) >= 0;
}

function resetCause(reset: Reset, applied: Revision | undefined, at: Revision): ResetCause {
  if (reset.reason !== "unspecified") return reset.reason;
  if (applied === undefined) return "first";
  return at.generation === applied.generation ? "gap" : "new-generation";
}
