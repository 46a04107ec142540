import type { Clock } from "../../../../base/clock.ts";
import type { RevocationEvent } from "../../../../session/event.ts";
import { PARTITION_COUNT, partitionAt } from "../../../../session/partition.ts";
import { compareRevisions, type Revision } from "../../../../session/revision.ts";

/*
 * Remembers the recent revocation events that this authority instance wrote or read.
 *
 * Redis acknowledges a write before its replicas have it. After a failover, the new primary may
 * therefore lack revocations that were already confirmed to callers. Any instance that remembers
 * them replays them (failover/replay-events.ts).
 */

/** A remembered event, with the revision that shows whether Redis still has it. */
export interface RememberedEvent {
  readonly event: RevocationEvent;
  /**
   * The event's own revision or, after a replay, the head of the log at that time. A log that
   * contains either revision also has the event's effect. A head can have the time of its entry.
   */
  readonly effectRevision: Revision & { readonly atMs?: number };
  /** The monotonic time at which the event is forgotten. */
  readonly expiresAtMs: number;
}

interface RecentEventsOptions {
  readonly clock: Clock;
  /** The time for which an event is remembered, in ms. */
  readonly retentionMs: number;
  /** The maximum number of events per partition. The oldest are dropped first. */
  readonly capacity: number;
  /** Called for each event that is about to be remembered and is not known yet. */
  readonly onNewEvent?: (event: RevocationEvent) => void;
}

interface PartitionEvents {
  /** The events by id, in the order in which this instance learned of them. */
  readonly events: Map<string, RememberedEvent>;
  /** The generation that is known to contain all these events, or undefined if none is. */
  generationWithAllEvents: number | undefined;
  /** The number of times that events arrived late from an outdated generation. */
  lateArrivalCount: number;
}

/** True if losing the event would bring back a session, a token or a subject's old attributes. */
function revokesAccess({ kind, trigger, target, isSubjectWide }: RevocationEvent): boolean {
  if (isSubjectWide === true) return target.kind === "session";
  return kind === "revoked" || (trigger !== undefined && trigger !== "periodic");
}

/** The recent events that this authority instance can replay after a failover. */
export class RecentEvents {
  readonly #clock: Clock;
  readonly #retentionMs: number;
  readonly #capacity: number;
  readonly #onNewEvent: RecentEventsOptions["onNewEvent"];
  readonly #partitions: readonly PartitionEvents[] = Array.from(
    { length: PARTITION_COUNT },
    () => ({
      events: new Map<string, RememberedEvent>(),
      generationWithAllEvents: undefined,
      lateArrivalCount: 0,
    }),
  );

  constructor({ clock, retentionMs, capacity, onNewEvent }: RecentEventsOptions) {
    this.#clock = clock;
    this.#retentionMs = retentionMs;
    this.#capacity = capacity;
    this.#onNewEvent = onNewEvent;
  }

  /**
   * True if the revision's generation is known to contain every remembered event of the partition.
   */
  generationHasAllEvents({ partition, generation }: Revision): boolean {
    return partitionAt(this.#partitions, partition).generationWithAllEvents === generation;
  }

  /**
   * Remembers an event that is `ageMs` old. Returns false if it is too old, or if it is a past
   * event (`ageMs` above 0) and the memory is full.
   */
  remember(event: RevocationEvent, ageMs = 0): boolean {
    if (!revokesAccess(event) && event.unmatched === undefined) return true;
    const { partition } = event.revision;
    const { events } = partitionAt(this.#partitions, partition);
    const nowMs = this.#clock.monotonicMs();
    const expiresAtMs = nowMs + this.#retentionMs - ageMs;
    if (expiresAtMs <= nowMs || (ageMs > 0 && events.size >= this.#capacity)) return false;
    // Delete first, so that a repeated event moves to the end of the map's insertion order.
    if (!events.delete(event.eventId)) this.#onNewEvent?.(event);
    events.set(event.eventId, { event, effectRevision: event.revision, expiresAtMs });
    for (const [eventId, oldestEvent] of events) {
      if (oldestEvent.expiresAtMs > nowMs && events.size <= this.#capacity) break;
      events.delete(eventId);
    }
    return true;
  }

  /** Records that an event arrived from an outdated generation, so the current one may lack it. */
  recordLateArrival(partition: number): void {
    const partitionEvents = partitionAt(this.#partitions, partition);
    partitionEvents.generationWithAllEvents = undefined;
    partitionEvents.lateArrivalCount += 1;
  }

  lateArrivalCount(partition: number): number {
    return partitionAt(this.#partitions, partition).lateArrivalCount;
  }

  /**
   * Lists a partition's remembered events, newest first by `effectRevision` and then by their own
   * revision.
   */
  listNewestFirst(partition: number): readonly RememberedEvent[] {
    const nowMs = this.#clock.monotonicMs();
    return [...partitionAt(this.#partitions, partition).events.values()]
      .filter(({ expiresAtMs }) => expiresAtMs > nowMs)
      .sort((one, other) => {
        const order = compareRevisions(other.effectRevision, one.effectRevision);
        return order === 0 ? compareRevisions(other.event.revision, one.event.revision) : order;
      });
  }

  /**
   * Records a completed replay: from revision `effectRevision` on, the log has the effect of the
   * events in `replayedEvents`. The generation counts as complete only if no late event has
   * arrived since the caller read the count `lateArrivalCount`.
   */
  recordReplay(
    effectRevision: Revision,
    replayedEvents: readonly RememberedEvent[],
    lateArrivalCount: number,
  ): void {
    const partitionEvents = partitionAt(this.#partitions, effectRevision.partition);
    if (partitionEvents.lateArrivalCount === lateArrivalCount)
      partitionEvents.generationWithAllEvents = effectRevision.generation;
    for (const { event, expiresAtMs } of replayedEvents) {
      // A replayed event was remembered again when it was appended, so keep its later expiry.
      const existingExpiryMs =
        partitionEvents.events.get(event.eventId)?.expiresAtMs ?? expiresAtMs;
      partitionEvents.events.set(event.eventId, {
        event,
        effectRevision,
        expiresAtMs: Math.max(expiresAtMs, existingExpiryMs),
      });
    }
  }
}
