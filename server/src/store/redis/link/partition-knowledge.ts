import type { Clock } from "../../../base/clock.js";
import { PARTITION_COUNT } from "../../../session/partition.js";
import { TimeFloor } from "../../time-floor.js";
import { decodeEvents } from "../reply/decode-event.js";
import { type Reply, ReplyList } from "../reply/reply.js";
import type { EventMemory } from "./event-memory.js";

/*
 * Keeps what this replica was told of each partition: its time, the latest place of its log, and
 * its latest events. Every answer tells time and place, and every script is given both, so that
 * neither goes back unseen: not by a clock that is set back, not by older data that takes the
 * place of newer, not by a primary that was replaced.
 *
 * All connections to Redis share this knowledge, because two of them can lead to two primaries.
 * What one is told holds the other to it. And a partition that is closed on one connection is
 * closed on all, each until a pull has succeeded there.
 */

/** A place of a log. */
interface LogPosition {
  readonly generation: number;
  readonly sequence: number;
}

/** The latest place of a log, and the circumstances in which it was seen. */
interface Sighting {
  generation: number;
  sequence: number;
  /** The replication id under which it was pulled last; undefined before the first pull. */
  replicationId: string | undefined;
  /** The monotonic instant of the last answer that told a place not older. */
  seenAtMs: number;
  /** The monotonic instant of the last pull. */
  pulledAtMs: number;
  /** The partition's time at the last pull, in ms; undefined before the first. */
  pulledNowMs: number | undefined;
  /**
   * The last place of the log that was followed before, where the Redis of this one had nothing
   * of it. A name may have led to the wrong Redis, and the replica may go back.
   */
  left: LogPosition | undefined;
}

/** The history of a log as a replica saw it last, which a pull compares with what Redis holds. */
interface SeenHistory extends LogPosition {
  readonly rid: string | undefined;
  /** The ms since. */
  readonly unseen: number;
  readonly left: LogPosition | undefined;
  /** The partition's time at the last pull, in ms. */
  readonly pulled: number | undefined;
}

/** The findings of a pull about the history of a log; the header of pull_revocations has the words. */
interface FoundHistory {
  readonly replicationId: string;
  /** The generation of the head that the pull told. */
  readonly generation: number;
  readonly found: string;
}

interface Known {
  readonly floor: TimeFloor;
  readonly log: Sighting;
}

/** The knowledge that a replica has of all partitions. */
export class PartitionKnowledge {
  /** The latest events, which are replayed where a history lacks them. */
  readonly events: EventMemory;
  readonly #clock: Clock;
  readonly #known: readonly Known[];
  readonly #closings: number[] = Array.from({ length: PARTITION_COUNT }, () => 0);

  constructor(clock: Clock, events: EventMemory) {
    this.events = events;
    this.#clock = clock;
    this.#known = Array.from({ length: PARTITION_COUNT }, () => ({
      floor: new TimeFloor(),
      log: {
        generation: 0,
        sequence: 0,
        replicationId: undefined,
        seenAtMs: 0,
        pulledAtMs: -Infinity,
        pulledNowMs: undefined,
        left: undefined,
      },
    }));
  }

  /** Tells how often a partition was closed. A pull that began before the last time opens nothing. */
  closings(partition: number): number | undefined {
    return this.#closings[partition];
  }

  /** Closes a partition on every connection: it may have another primary, or another history. */
  close(partition: number): void {
    this.#closings[partition] = (this.#closings[partition] ?? 0) + 1;
  }

  /** Makes the last arguments of every script: the time's floor, and the latest place. */
  arguments(partition: number): readonly [floorMs: number, generation: number, sequence: number] {
    const { floor, log } = this.#of(partition);
    const floorMs = Math.max(0, floor.at(this.#clock.monotonicMs()));
    return [floorMs, log.generation, log.sequence];
  }

  /** Takes in the envelope of a reply, at its receipt, and returns the script's own reply. */
  open(partition: number, envelope: Reply): Reply {
    if (!isEnvelope(envelope)) {
      throw new TypeError(
        "Unexpected reply from a Redis script: expected a list that starts with the " +
          "partition's time and revision",
      );
    }
    const [nowMs, generation, sequence, reply = null, appended] = envelope;
    const { floor, log } = this.#of(partition);
    const monotonicMs = this.#clock.monotonicMs();
    if (typeof nowMs === "number") {
      floor.raise(nowMs, monotonicMs);
    }
    if (typeof generation === "number" && typeof sequence === "number") {
      // In another generation nothing is answered before what is lost there was replayed.
      if (generation > log.generation && log.generation > 0) this.close(partition);
      see(log, { generation, sequence, atMs: monotonicMs });
    }
    if (appended !== undefined) {
      const events = decodeEvents(partition, new ReplyList(appended));
      for (const event of events) this.events.remember(event);
      this.noteSource(partition, Number(generation));
    }
    return reply;
  }

  /**
   * Notes the generation of the history that told events. Where a later one was found before they
   * came, a replaced primary may have told them, and its successor lacks them.
   */
  noteSource(partition: number, generation: number): void {
    if (generation < this.#of(partition).log.generation) {
      this.events.noteStray(partition);
      this.close(partition);
    }
  }

  /** Tells the time of the partition that is least far on; this machine's before any was told. */
  now(): number {
    const monotonicMs = this.#clock.monotonicMs();
    const floors = this.#known.map(({ floor }) => floor.at(monotonicMs)).filter(Number.isFinite);
    return floors.length === 0 ? this.#clock.wallMs() : Math.min(...floors);
  }

  /**
   * Computes what a new generation has to be above: every one that was seen, and this machine's
   * time, because a Redis that was restored may have a slow clock and clients of the time before.
   */
  generation(partition: number): number {
    return Math.max(this.#of(partition).log.generation, this.#clock.wallMs() * 1_000);
  }

  /** True if the log was pulled within that time: the replica would know of data that was restored. */
  isFollowed(partition: number, withinMs: number): boolean {
    return this.#clock.monotonicMs() - this.#of(partition).log.pulledAtMs <= withinMs;
  }

  /** Tells the history that the log was seen in. */
  history(partition: number): SeenHistory {
    const { log } = this.#of(partition);
    return {
      generation: log.generation,
      sequence: log.sequence,
      rid: log.replicationId,
      unseen: Math.floor(this.#clock.monotonicMs() - log.seenAtMs),
      left: log.left,
      pulled: log.pulledNowMs,
    };
  }

  /**
   * Notes what a pull found, and what was known when it was sent. A pull opens what it has to, so
   * its generation is older only where the other connection has found a successor meanwhile. Nothing is
   * noted then: the replaced primary would pass for the one that was seen last.
   */
  notePull(partition: number, pulled: FoundHistory, before: SeenHistory): void {
    const { replicationId, found, generation } = pulled;
    const { floor, log } = this.#of(partition);
    if (generation < log.generation) return;
    if (found === "elsewhere") {
      log.left ??= { generation: before.generation, sequence: before.sequence };
    } else if (found === "begun") {
      log.left = { generation: 0, sequence: 0 };
    } else if (found === "returned" || log.replicationId !== replicationId) {
      log.left = undefined;
    }
    log.replicationId = replicationId;
    log.pulledAtMs = this.#clock.monotonicMs();
    log.pulledNowMs = floor.at(log.pulledAtMs);
  }

  #of(partition: number): Known {
    const known = this.#known[partition];
    if (known === undefined) {
      throw new RangeError(
        `Partition ${partition} is out of range; expected 0 to ${PARTITION_COUNT - 1}`,
      );
    }
    return known;
  }
}

/** Notes a place. An answer that was overtaken tells an older one, which changes nothing. */
function see(
  log: Sighting,
  { generation, sequence, atMs }: { generation: number; sequence: number; atMs: number },
): void {
  if (generation < log.generation || (generation === log.generation && sequence < log.sequence)) {
    return;
  }
  log.generation = generation;
  log.sequence = sequence;
  log.seenAtMs = atMs;
}

function isEnvelope(reply: Reply): reply is readonly Reply[] {
  return Array.isArray(reply) && reply.length >= 3;
}
