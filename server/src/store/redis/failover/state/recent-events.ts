import type { Clock } from "../../../../base/clock.js";
import type { RevocationEvent } from "../../../../session/event.js";
import { PARTITION_COUNT } from "../../../../session/partition.js";
import { compareRevisions, type Revision } from "../../../../session/revision.js";

/*
 * Remembers the recent revocation events that this authority instance wrote or read.
 *
 * Redis acknowledges a write before its replicas have it. After a failover, the new primary may
 * therefore lack revocations that were already confirmed to callers. Any instance that remembers
 * them replays them (failover/reassert-events.ts).
 */

/** A remembered event, with the revision that shows whether Redis still has it. */
export interface RememberedEvent {
  readonly event: RevocationEvent;
  /**
   * The event's own revision or, after a replay, the head of the log at that time. A log that
   * contains either revision also has the event's effect.
   */
  readonly place: Revision;
  /** The monotonic time at which the event is forgotten. */
  readonly untilMs: number;
}

interface EventMemoryOptions {
  readonly clock: Clock;
  /** The time for which an event is remembered, in ms. */
  readonly retentionMs: number;
  /** The maximum number of events per partition. The oldest are dropped first. */
  readonly capacity: number;
  /** Called for each event that is about to be remembered and is not known yet. */
  readonly onNew?: (event: RevocationEvent) => void;
}

interface PartitionMemory {
  /** The events by id, in the order in which this instance learned of them. */
  readonly events: Map<string, RememberedEvent>;
  /** The generation that is known to contain all these events, or undefined if none is. */
  generation: number | undefined;
  /** The number of times that events arrived late from an outdated generation. */
  strays: number;
}

/** True if the event ended sessions or a token, which would become valid again if it were lost. */
function hasEnded({ kind, trigger }: RevocationEvent): boolean {
  return kind === "revoked" || (trigger !== undefined && trigger !== "periodic");
}

/** The recent events that this authority instance can replay after a failover. */
export class RecentEvents {
  readonly #clock: Clock;
  readonly #retentionMs: number;
  readonly #capacity: number;
  readonly #onNew: EventMemoryOptions["onNew"];
  readonly #partitions: readonly PartitionMemory[] = Array.from(
    { length: PARTITION_COUNT },
    () => ({ events: new Map<string, RememberedEvent>(), generation: undefined, strays: 0 }),
  );

  constructor({ clock, retentionMs, capacity, onNew }: EventMemoryOptions) {
    this.#clock = clock;
    this.#retentionMs = retentionMs;
    this.#capacity = capacity;
    this.#onNew = onNew;
  }

  /**
   * True if the revision's generation is known to contain every remembered event of the partition.
   */
  isHeldBy({ partition, generation }: Revision): boolean {
    return this.#of(partition).generation === generation;
  }

  /**
   * Remembers an event that is `ageMs` old. Returns false if it is too old, or if it is a past
   * event (`ageMs` above 0) and the memory is full.
   */
  remember(event: RevocationEvent, ageMs = 0): boolean {
    if (!hasEnded(event)) return true;
    const { partition } = event.revision;
    const { events } = this.#of(partition);
    const nowMs = this.#clock.monotonicMs();
    const untilMs = nowMs + this.#retentionMs - ageMs;
    if (untilMs <= nowMs || (ageMs > 0 && events.size >= this.#capacity)) return false;
    // Delete first, so that a repeated event moves to the end of the map's insertion order.
    if (!events.delete(event.eventId)) this.#onNew?.(event);
    events.set(event.eventId, { event, place: event.revision, untilMs });
    for (const [eventId, oldest] of events) {
      if (oldest.untilMs > nowMs && events.size <= this.#capacity) break;
      events.delete(eventId);
    }
    return true;
  }

  /** Records that an event arrived from an outdated generation, so the current one may lack it. */
  recordStray(partition: number): void {
    const memory = this.#of(partition);
    memory.generation = undefined;
    memory.strays += 1;
  }

  /** Returns how often `recordStray` has been called for the partition. */
  strays(partition: number): number {
    return this.#of(partition).strays;
  }

  /**
   * Lists a partition's remembered events, newest first by `place` and then by their own revision.
   */
  latestFirst(partition: number): readonly RememberedEvent[] {
    const nowMs = this.#clock.monotonicMs();
    return [...this.#of(partition).events.values()]
      .filter(({ untilMs }) => untilMs > nowMs)
      .sort((one, other) => {
        const order = compareRevisions(other.place, one.place);
        return order === 0 ? compareRevisions(other.event.revision, one.event.revision) : order;
      });
  }

  /**
   * Records a completed replay: from revision `place` on, the log has the effect of the events in
   * `since`. The generation counts as complete only if no stray event has arrived since the caller
   * read the count `strays`.
   */
  hold(place: Revision, since: readonly RememberedEvent[], strays: number): void {
    const memory = this.#of(place.partition);
    if (memory.strays === strays) memory.generation = place.generation;
    for (const { event, untilMs } of since) {
      // A replayed event was remembered again when it was appended, so keep its later expiry.
      const existingUntilMs = memory.events.get(event.eventId)?.untilMs ?? untilMs;
      memory.events.set(event.eventId, {
        event,
        place,
        untilMs: Math.max(untilMs, existingUntilMs),
      });
    }
  }

  #of(partition: number): PartitionMemory {
    const memory = this.#partitions[partition];
    if (memory === undefined) {
      throw new RangeError(
        `Partition ${partition} is out of range; expected 0 to ${PARTITION_COUNT - 1}`,
      );
    }
    return memory;
  }
}
