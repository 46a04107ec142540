import type { Clock } from "../../../../base/clock.ts";
import type { Keyring } from "../../../../session/cipher.ts";
import type { RevocationEvent } from "../../../../session/event.ts";
import { PARTITION_COUNT, partitionAt } from "../../../../session/partition.ts";
import { TimeFloor } from "../../../time-floor.ts";
import { decodeEvents } from "../../scripts/decode-event.ts";
import { type Reply, ReplyList } from "../../scripts/reply.ts";
import { LatestIncidents } from "./latest-incidents.ts";
import type { RecentEvents } from "./recent-events.ts";
import { RecentImports } from "./recent-imports.ts";

/*
 * Tracks what this authority instance has learned about each partition: its time, the latest
 * revision of its log, and its recent events.
 *
 * Every script reply includes the time and the revision, and every script call sends the latest
 * known values back. Neither can therefore move backwards unnoticed, whether a clock is set back, a
 * backup is restored, or an old primary keeps responding after a failover.
 *
 * All Redis connections share this state, because after a failover they may lead to different
 * primaries. Replies on one connection are checked against what the other has seen. A partition
 * that is closed (see script-runner.ts) is closed on every connection, and reopens on each one
 * after a successful pull there.
 */

/** A revision without its partition number. */
interface LogPosition {
  readonly generation: number;
  readonly sequence: number;
}

/** The latest known revision of a partition's log, and when and where it was seen. */
interface LastSeenRevision {
  generation: number;
  sequence: number;
  /** Redis's replication id at the last pull, or undefined before the first pull. */
  replicationId: string | undefined;
  /** The monotonic time of the last reply whose revision was not older than the known one. */
  seenAtMs: number;
  /** The monotonic time of the last pull. */
  pulledAtMs: number;
  /** The partition's time at the last pull, in ms; undefined before the first. */
  storeTimeAtPullMs: number | undefined;
  /**
   * The last revision seen on the previous Redis, if the current Redis has no trace of that log.
   * The host name may have resolved to the wrong server, so the instance may return to the previous
   * one.
   */
  positionOnPreviousRedis: LogPosition | undefined;
}

/**
 * The state of a log as this instance last saw it. The pull script compares it with what Redis has
 * now.
 */
interface LastSeenLog extends LogPosition {
  readonly replicationId: string | undefined;
  /** The time since the revision was last seen, in ms. */
  readonly ageMs: number;
  readonly positionOnPreviousRedis: LogPosition | undefined;
  /** The partition's time at the last pull, in ms. */
  readonly storeTimeAtPullMs: number | undefined;
}

/**
 * What a pull found out about the log. The header of `pull_revocations.lua` lists the values of
 * `logContinuity`, which it calls `found`.
 */
interface PulledLog {
  readonly replicationId: string;
  /** The generation of the head that the pull returned. */
  readonly generation: number;
  readonly logContinuity: string;
}

/** A script's own result, and the events that it appended or confirmed, if any. */
interface UnwrappedReply {
  readonly reply: Reply;
  readonly events: readonly RevocationEvent[] | undefined;
}

type ReplaySources = Pick<
  PartitionState,
  "imports" | "incidents" | "waitForJournalFlush" | "keyring"
>;

interface ObservedPartition {
  readonly timeFloor: TimeFloor;
  readonly lastSeen: LastSeenRevision;
}

/** This authority instance's view of all partitions, shared by its Redis connections. */
export class PartitionState {
  /** The recent events, which are replayed if Redis loses them. */
  readonly events: RecentEvents;
  /** The recent import mappings, which are replayed together with the events. */
  readonly imports: RecentImports;
  /** The latest incident modes, which are stored again if Redis loses them. */
  readonly incidents: LatestIncidents;
  /** Waits until the journal has the events and incident modes. Undefined without a journal. */
  readonly waitForJournalFlush: (() => Promise<void>) | undefined;
  /** Returns the keys with which a replay compares encrypted attributes. */
  readonly keyring: (() => Keyring) | undefined;
  readonly #clock: Clock;
  readonly #partitions: readonly ObservedPartition[];
  readonly #partitionCloseCounts: number[] = Array.from({ length: PARTITION_COUNT }, () => 0);

  constructor(
    clock: Clock,
    events: RecentEvents,
    {
      imports = new RecentImports({ clock, retentionMs: 0 }),
      incidents = new LatestIncidents(),
      waitForJournalFlush,
      keyring,
    }: Partial<ReplaySources> = {},
  ) {
    this.events = events;
    this.imports = imports;
    this.incidents = incidents;
    this.waitForJournalFlush = waitForJournalFlush;
    this.keyring = keyring;
    this.#clock = clock;
    this.#partitions = Array.from({ length: PARTITION_COUNT }, () => ({
      timeFloor: new TimeFloor(),
      lastSeen: {
        generation: 0,
        sequence: 0,
        replicationId: undefined,
        seenAtMs: 0,
        pulledAtMs: -Infinity,
        storeTimeAtPullMs: undefined,
        positionOnPreviousRedis: undefined,
      },
    }));
  }

  /**
   * Returns how often a partition has been closed. A pull that started before the latest closing
   * does not reopen it.
   */
  partitionCloseCount(partition: number): number | undefined {
    return this.#partitionCloseCounts[partition];
  }

  /** Closes a partition on every connection, because its primary or its data may have changed. */
  close(partition: number): void {
    this.#partitionCloseCounts[partition] = (this.#partitionCloseCounts[partition] ?? 0) + 1;
  }

  /**
   * Records that the latest revisions came from a node that was not the primary. The next pull then
   * treats them as long past, and starts a new generation instead of refusing the real primary.
   */
  markRevisionsStale(): void {
    for (const { lastSeen } of this.#partitions) lastSeen.seenAtMs = -Number.MAX_SAFE_INTEGER / 2;
  }

  /**
   * Returns the trailing arguments of every script: the lower bound on the time, and the latest
   * known revision.
   */
  scriptArguments(
    partition: number,
  ): readonly [floorMs: number, generation: number, sequence: number] {
    const { timeFloor, lastSeen } = this.#partitionAt(partition);
    const clockFloorMs = Math.max(0, timeFloor.at(this.#clock.monotonicMs()));
    return [clockFloorMs, lastSeen.generation, lastSeen.sequence];
  }

  /**
   * Records the time, revision and events that wrap every reply. Call it as soon as the reply
   * arrives.
   */
  unwrapReply(partition: number, envelope: Reply): UnwrappedReply {
    if (!isEnvelope(envelope)) {
      throw new TypeError(
        "Unexpected reply from a Redis script: expected a list that starts with the " +
          "partition's time and revision",
      );
    }
    const [nowMs, generation, sequence, reply = null, appendedEvents] = envelope;
    const { timeFloor, lastSeen } = this.#partitionAt(partition);
    const monotonicMs = this.#clock.monotonicMs();
    if (typeof nowMs === "number") {
      timeFloor.raise(nowMs, monotonicMs);
    }
    if (typeof generation === "number" && typeof sequence === "number") {
      // A new generation may have lost events. Close the partition until they have been replayed.
      if (generation > lastSeen.generation && lastSeen.generation > 0) this.close(partition);
      advanceRevision(lastSeen, { generation, sequence, atMs: monotonicMs });
    }
    if (appendedEvents === undefined) return { reply, events: undefined };
    const events = decodeEvents(partition, new ReplyList(appendedEvents));
    for (const event of events) this.events.remember(event);
    this.closeIfGenerationOutdated(partition, Number(generation));
    return { reply, events };
  }

  /**
   * Records which generation delivered some events. If a newer generation is already known, they
   * may have come from a replaced primary and be missing on its successor, so the partition is
   * closed for a replay.
   */
  closeIfGenerationOutdated(partition: number, generation: number): void {
    if (generation < this.#partitionAt(partition).lastSeen.generation) {
      this.events.recordLateArrival(partition);
      this.close(partition);
    }
  }

  /** Returns the earliest time of all partitions, or this machine's time before the first reply. */
  now(): number {
    const timesMs = this.partitionTimesMs().filter((timeMs) => timeMs !== undefined);
    return timesMs.length === 0 ? this.#clock.wallMs() : Math.min(...timesMs);
  }

  /** Returns each partition's time, or undefined before its first reply. */
  partitionTimesMs(): readonly (number | undefined)[] {
    const monotonicMs = this.#clock.monotonicMs();
    return this.#partitions
      .map(({ timeFloor }) => timeFloor.at(monotonicMs))
      .map((timeMs) => (Number.isFinite(timeMs) ? timeMs : undefined));
  }

  /**
   * Returns the value that a new generation must exceed: the highest generation seen, or this
   * machine's time in microseconds if that is higher. A restored Redis may have a slow clock, while
   * clients still hold revisions from before the restore.
   */
  newGenerationFloor(partition: number): number {
    return Math.max(this.#partitionAt(partition).lastSeen.generation, this.#clock.wallMs() * 1_000);
  }

  /**
   * True if this instance pulled the log within `withinMs`, and so would have noticed a restore.
   */
  wasPulledWithin(partition: number, withinMs: number): boolean {
    return this.#clock.monotonicMs() - this.#partitionAt(partition).lastSeen.pulledAtMs <= withinMs;
  }

  /** Returns the state of the partition's log as this instance last saw it. */
  lastSeenLog(partition: number): LastSeenLog {
    const { lastSeen } = this.#partitionAt(partition);
    return {
      generation: lastSeen.generation,
      sequence: lastSeen.sequence,
      replicationId: lastSeen.replicationId,
      ageMs: Math.floor(this.#clock.monotonicMs() - lastSeen.seenAtMs),
      positionOnPreviousRedis: lastSeen.positionOnPreviousRedis,
      storeTimeAtPullMs: lastSeen.storeTimeAtPullMs,
    };
  }

  /**
   * Records the result of a pull. `seenBeforePull` is the state known when the pull was sent.
   *
   * A pull starts a new generation if one is needed, so it returns an outdated one only if the
   * other connection has reached a new primary in the meantime. Such a result is ignored, because
   * it would record the old primary as the most recently seen one.
   */
  recordPull(partition: number, pulledLog: PulledLog, seenBeforePull: LastSeenLog): void {
    const { replicationId, logContinuity, generation } = pulledLog;
    const { timeFloor, lastSeen } = this.#partitionAt(partition);
    if (generation < lastSeen.generation) return;
    if (logContinuity === "elsewhere") {
      lastSeen.positionOnPreviousRedis ??= {
        generation: seenBeforePull.generation,
        sequence: seenBeforePull.sequence,
      };
    } else if (logContinuity === "begun") {
      lastSeen.positionOnPreviousRedis = { generation: 0, sequence: 0 };
    } else if (logContinuity === "returned" || lastSeen.replicationId !== replicationId) {
      lastSeen.positionOnPreviousRedis = undefined;
    }
    lastSeen.replicationId = replicationId;
    lastSeen.pulledAtMs = this.#clock.monotonicMs();
    lastSeen.storeTimeAtPullMs = timeFloor.at(lastSeen.pulledAtMs);
  }

  #partitionAt(partition: number): ObservedPartition {
    return partitionAt(this.#partitions, partition);
  }
}

/** Records a revision, unless a newer one is already known from a reply that arrived earlier. */
function advanceRevision(
  lastSeen: LastSeenRevision,
  { generation, sequence, atMs }: { generation: number; sequence: number; atMs: number },
): void {
  if (
    generation < lastSeen.generation ||
    (generation === lastSeen.generation && sequence < lastSeen.sequence)
  ) {
    return;
  }
  lastSeen.generation = generation;
  lastSeen.sequence = sequence;
  lastSeen.seenAtMs = atMs;
}

function isEnvelope(reply: Reply): reply is readonly Reply[] {
  return Array.isArray(reply) && reply.length >= 3;
}
