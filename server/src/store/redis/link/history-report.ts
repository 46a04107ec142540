import { Alarm } from "../../../base/alarm.js";
import type { Clock } from "../../../base/clock.js";
import type { Log } from "../../../base/log.js";

/** The time in which partitions that find the same share a line, in ms. */
const GATHERING_MS = 200;

/** The findings of pulls about the history of a log that an operator should know. */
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

/** The number of events that a history had lost, and of those that had to be replayed. */
export interface Reassertion {
  readonly lost: number;
  readonly replayed: number;
}

/** Tells the log what became of the history of the partitions: one line for all that found the same. */
export class HistoryReport {
  readonly #log: Log;
  readonly #clock: Clock;
  readonly #alarm: Alarm;
  readonly #partitions = new Map<string, Set<number>>();
  /** The sum since the start, and the part of it that the log was told. */
  #total: Reassertion = { lost: 0, replayed: 0 };
  #logged: Reassertion = this.#total;

  constructor(clock: Clock, log: Log) {
    this.#log = log;
    this.#clock = clock;
    this.#alarm = new Alarm(clock, () => {
      this.#logState();
    });
  }

  /** Notes what a pull of a partition found; most find nothing to tell. */
  note(partition: number, found: string): void {
    if (MEANINGS[found] === undefined) return;
    this.#partitions.set(found, (this.#partitions.get(found) ?? new Set()).add(partition));
    this.#alarm.set(this.#clock.monotonicMs() + GATHERING_MS);
  }

  /** Notes that a history was made whole. */
  noteReassertion({ lost, replayed }: Reassertion): void {
    if (lost + replayed === 0) return;
    this.#total = { lost: this.#total.lost + lost, replayed: this.#total.replayed + replayed };
    this.#alarm.set(this.#clock.monotonicMs() + GATHERING_MS);
  }

  /** Tells what was lost, and replayed, since the start. */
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
