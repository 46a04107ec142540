import { Alarm } from "../../../base/alarm.js";
import type { Clock } from "../../../base/clock.js";
import type { Log } from "../../../base/log.js";

/** Findings within this time are combined into one log line, in ms. */
const GATHERING_MS = 200;

/** Log messages for the changes that a pull can detect in Redis's revocation log. */
const MEANINGS: Readonly<Record<string, string>> = {
  elsewhere:
    "Redis no longer has the revocation log that this authority instance was reading. " +
    "Either Redis lost its data, or the Redis URL now leads to the wrong server",
  restored:
    "Redis went back to older data, as after a restore from a backup. Later sessions and " +
    "revocations are lost, so repeat any revocations that were not replayed",
  returned:
    "This authority instance is connected to its original Redis server again, after " +
    "using a different one. Sessions written to the other server are missing here",
  unfollowed:
    "No authority instance was reading the revocation log, so a Redis restore cannot be " +
    "ruled out and clients will revalidate their cached sessions. This is normal when " +
    "the first instance starts",
};

/** The number of events that Redis had lost, and how many of them had to be written again. */
export interface Reassertion {
  readonly lost: number;
  readonly replayed: number;
}

/**
 * Logs restores, data loss and replays, with one line for all partitions that have the same
 * finding.
 */
export class HistoryReport {
  readonly #log: Log;
  readonly #clock: Clock;
  readonly #alarm: Alarm;
  readonly #partitions = new Map<string, Set<number>>();
  /** The totals since startup. `#logged` is the part that has already been logged. */
  #total: Reassertion = { lost: 0, replayed: 0 };
  #logged: Reassertion = this.#total;

  constructor(clock: Clock, log: Log) {
    this.#log = log;
    this.#clock = clock;
    this.#alarm = new Alarm(clock, () => {
      this.#logState();
    });
  }

  /** Records a pull's finding about a partition. Findings without a message are ignored. */
  note(partition: number, found: string): void {
    if (MEANINGS[found] === undefined) return;
    this.#partitions.set(found, (this.#partitions.get(found) ?? new Set()).add(partition));
    this.#alarm.set(this.#clock.monotonicMs() + GATHERING_MS);
  }

  /** Records the result of replaying lost events. */
  noteReassertion({ lost, replayed }: Reassertion): void {
    if (lost + replayed === 0) return;
    this.#total = { lost: this.#total.lost + lost, replayed: this.#total.replayed + replayed };
    this.#alarm.set(this.#clock.monotonicMs() + GATHERING_MS);
  }

  /** The numbers of events lost and replayed since startup. */
  get reassertion(): Reassertion {
    return this.#total;
  }

  #logState(): void {
    for (const [found, partitions] of this.#partitions) {
      const fields = { history: found, partitions: [...partitions].join(" ") };
      const level = found === "unfollowed" ? "info" : "warn";
      this.#log[level](fields, MEANINGS[found] ?? found);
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
