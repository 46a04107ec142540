import { Alarm } from "../../../base/alarm.ts";
import type { Clock } from "../../../base/clock.ts";
import type { Log } from "../../../base/log.ts";
import type { Revision } from "../../../session/revision.ts";
import { ROLLBACK_EVIDENCE, type RollbackEvidence } from "../../store-metrics.ts";

/** Findings within this time are combined into one log line, in ms. */
const BATCH_DELAY_MS = 200;

/** How long evidence of a loss is reported in the metric, in ms. */
const EVIDENCE_MS = 3_600_000;

type Finding = RollbackEvidence | "unfollowed" | "gap";

const ADVICE =
  "Revocations that no instance can replay are lost; see docs/operations/backup.md#when-redis-went-back";

/** Log messages for the changes that an instance can detect in Redis's revocation log. */
const LOG_MESSAGES: Readonly<Record<Finding, string>> = {
  lost:
    "Redis lacks writes that this authority instance has seen, as after a failover or a " +
    `restore from a backup. ${ADVICE}`,
  journal:
    "Redis lacks revocations that are in this instance's journal, as after a failover or a " +
    "restore from a backup. The instance applies them before it serves requests",
  restarted:
    "Redis was restarted or replaced while no authority instance was running. If instances " +
    `were serving after the time in the field 'dataUntil', it has older data. ${ADVICE}`,
  client:
    "A client claims to have received events that Redis no longer has, as after a failover or " +
    `a restore from a backup. Nothing is revoked on a client's word. ${ADVICE}`,
  elsewhere:
    "Redis no longer has the revocation log that this authority instance was reading. " +
    "Either Redis lost its data or was restored from an old backup, or the Redis URL now " +
    "leads to the wrong server",
  restored: `Redis went back to older data, as after a restore from a backup. ${ADVICE}`,
  returned:
    "This authority instance is connected to its original Redis server again, after " +
    "using a different one. Sessions written to the other server are missing here",
  unfollowed:
    "No authority instance was reading the revocation log, so a Redis restore cannot be " +
    "ruled out and clients will revalidate their cached sessions. This is normal when " +
    "the first instance starts, and after an outage",
  gap:
    "An authority instance started or could not read the revocation log for a while, so a " +
    "failover cannot be ruled out and clients will revalidate their cached sessions",
};

function isFinding(found: string): found is Finding {
  return Object.hasOwn(LOG_MESSAGES, found);
}

/** The number of events that Redis had lost, and how many of them had to be written again. */
export interface ReplayCounts {
  readonly lost: number;
  readonly replayed: number;
}

/**
 * Logs restores, data loss and replays, with one line for all partitions that have the same
 * finding.
 */
export class LossReport {
  readonly #log: Log;
  readonly #clock: Clock;
  readonly #alarm: Alarm;
  readonly #partitions = new Map<Finding, Set<number>>();
  readonly #foundAtMs = new Map<Finding, number>();
  /** For each partition, the generation in which a client's claim was last reported. */
  readonly #claimedIn = new Map<number, number>();
  #dataUntilMs = 0;
  /** The totals since startup. `#logged` is the part that has already been logged. */
  #total: ReplayCounts = { lost: 0, replayed: 0 };
  #logged: ReplayCounts = this.#total;

  constructor(clock: Clock, log: Log) {
    this.#log = log;
    this.#clock = clock;
    this.#alarm = new Alarm(clock, () => {
      this.#logState();
    });
  }

  /** Records a finding about a partition. Findings without a message are ignored. */
  record(partition: number, found: string): void {
    if (!isFinding(found)) return;
    const nowMs = this.#clock.monotonicMs();
    this.#foundAtMs.set(found, nowMs);
    this.#partitions.set(found, (this.#partitions.get(found) ?? new Set()).add(partition));
    this.#alarm.set(nowMs + BATCH_DELAY_MS);
  }

  /** Records that Redis restarted unobserved, with data up to the given Unix time. */
  recordRestart(partition: number, dataUntilMs: number): void {
    this.#dataUntilMs = dataUntilMs;
    this.record(partition, "restarted");
  }

  /** Records a client's position that the log lacks. It counts once per generation. */
  recordClaim({ partition, generation }: Revision): void {
    if (this.#claimedIn.get(partition) === generation) return;
    this.#claimedIn.set(partition, generation);
    this.record(partition, "client");
  }

  /** Records the result of replaying events from memory. */
  recordReplay({ lost, replayed }: ReplayCounts): void {
    if (lost + replayed === 0) return;
    this.#total = { lost: this.#total.lost + lost, replayed: this.#total.replayed + replayed };
    if (lost > 0) this.#foundAtMs.set("lost", this.#clock.monotonicMs());
    this.#alarm.set(this.#clock.monotonicMs() + BATCH_DELAY_MS);
  }

  /**
   * Records a replay from the journal. Only the events that took effect count as lost, because the
   * others may have been counted in the replay from memory.
   */
  recordJournalReplay(partition: number, replayed: number): void {
    this.#total = { lost: this.#total.lost + replayed, replayed: this.#total.replayed + replayed };
    this.record(partition, "journal");
  }

  /** The kinds of recent evidence that Redis went back to older data. */
  get evidence(): readonly RollbackEvidence[] {
    const sinceMs = this.#clock.monotonicMs() - EVIDENCE_MS;
    return ROLLBACK_EVIDENCE.filter((found) => (this.#foundAtMs.get(found) ?? -Infinity) > sinceMs);
  }

  /** The numbers of events lost and replayed since startup. */
  get totals(): ReplayCounts {
    return this.#total;
  }

  #logState(): void {
    for (const [found, partitions] of this.#partitions) {
      const fields = {
        history: found,
        partitions: [...partitions].join(" "),
        ...(found === "restarted" && { dataUntil: new Date(this.#dataUntilMs).toISOString() }),
      };
      const level = found === "unfollowed" || found === "gap" ? "info" : "warn";
      this.#log[level](fields, LOG_MESSAGES[found]);
    }
    this.#partitions.clear();
    const lost = this.#total.lost - this.#logged.lost;
    if (lost > 0) {
      const replayed = this.#total.replayed - this.#logged.replayed;
      this.#logged = this.#total;
      this.#log.warn(
        { lost, said: replayed },
        "Redis lost recent revocations in a failover or restore, and this authority instance " +
          "reapplied those that it remembers. The field 'lost' counts the missing events, and " +
          "'said' counts those that it had to write again",
      );
    }
  }
}
