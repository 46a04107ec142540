import type { Clock } from "../../../base/clock.js";
import type { RevocationEvent } from "../../../session/event.js";
import { PARTITION_COUNT } from "../../../session/partition.js";
import { compareRevisions, type Revision } from "../../../session/revision.js";

/*
 * Remembers the latest events of each partition that this replica caused or read.
 *
 * Redis answers before its own replicas have what it wrote, so the one that takes over after a
 * failover may lack the end of the log: revocations that were answered OK. Whoever remembers
 * them replays them.
 */

/** An event, and where to look for it. */
export interface RememberedEvent {
  readonly event: RevocationEvent;
  /**
   * A place of the log. Every history that has it has what the event says, as has every one that
   * has the event's revision.
   */
  readonly place: Revision;
  /** The monotonic instant at which it is forgotten. */
  readonly untilMs: number;
}

/** The options of the memory. */
interface EventMemoryOptions {
  readonly clock: Clock;
  /** The time for which an event is remembered, in ms. */
  readonly keptMs: number;
  /** The most events of a partition; the oldest go first. */
  readonly keptMax: number;
}

interface PartitionMemory {
  /** By event id, in the order in which they became known. */
  readonly events: Map<string, RememberedEvent>;
  /** The generation whose history has all of them; undefined where none is known. */
  generation: number | undefined;
  /** The number of events that came of a history that had been left. */
  strays: number;
}

/** True if an event ended sessions or a token: without it they would live again. */
function hasEnded({ kind, trigger }: RevocationEvent): boolean {
  return kind === "revoked" || (trigger !== undefined && trigger !== "periodic");
}

/** The events that a replica remembers. */
export class EventMemory {
  readonly #clock: Clock;
  readonly #keptMs: number;
  readonly #keptMax: number;
  readonly #partitions: readonly PartitionMemory[] = Array.from(
    { length: PARTITION_COUNT },
    () => ({ events: new Map<string, RememberedEvent>(), generation: undefined, strays: 0 }),
  );

  constructor({ clock, keptMs, keptMax }: EventMemoryOptions) {
    this.#clock = clock;
    this.#keptMs = keptMs;
    this.#keptMax = keptMax;
  }

  /** True if the history of a generation has all that is remembered of the partition. */
  isHeldBy({ partition, generation }: Revision): boolean {
    return this.#of(partition).generation === generation;
  }

  /**
   * Remembers an event that is `ageMs` old. Returns false where it is too old, or where there is no
   * room for old ones.
   */
  remember(event: RevocationEvent, ageMs = 0): boolean {
    if (!hasEnded(event)) return true;
    const { partition } = event.revision;
    const { events } = this.#of(partition);
    const nowMs = this.#clock.monotonicMs();
    const untilMs = nowMs + this.#keptMs - ageMs;
    if (untilMs <= nowMs || (ageMs > 0 && events.size >= this.#keptMax)) return false;
    // Deleted first, so that the order stays that of new events.
    events.delete(event.eventId);
    events.set(event.eventId, { event, place: event.revision, untilMs });
    for (const [eventId, oldest] of events) {
      if (oldest.untilMs > nowMs && events.size <= this.#keptMax) break;
      events.delete(eventId);
    }
    return true;
  }

  /** Notes that an event came of a history that had been left. The present one may lack it. */
  noteStray(partition: number): void {
    const memory = this.#of(partition);
    memory.generation = undefined;
    memory.strays += 1;
  }

  /** Tells how many such events there were. */
  strays(partition: number): number {
    return this.#of(partition).strays;
  }

  /** Lists what is remembered of a partition, the latest place first, and there the latest event. */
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
   * Notes that a history has all that was remembered when there were so many strays, and that it
   * has some of it since `place`.
   */
  hold(place: Revision, since: readonly RememberedEvent[], strays: number): void {
    const memory = this.#of(place.partition);
    if (memory.strays === strays) memory.generation = place.generation;
    for (const { event, untilMs } of since) {
      // One that was replayed has happened again.
      const againMs = memory.events.get(event.eventId)?.untilMs ?? untilMs;
      memory.events.set(event.eventId, { event, place, untilMs: Math.max(untilMs, againMs) });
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
