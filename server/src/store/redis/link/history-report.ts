import { Alarm } from "../../../base/alarm.js";
import type { Clock } from "../../../base/clock.js";
import type { Log } from "../../../base/log.js";

/** The time in which partitions that find the same share a line, in ms. */
const GATHERING_MS = 200;

/** The findings of pulls about the history of a log that an operator should know. */
const MEANINGS: Readonly<Record<string, string>> = {
  elsewhere:
    "Redis has nothing of the log that this replica followed: it lost its data, or is the wrong one",
  restored: "Redis has older data than before: what came after it is lost",
  returned: "Redis is the one that this replica followed before it was led to another",
  unfollowed: "No replica has followed the log until now: caches ask again for what they keep",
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
        "Redis had lost the latest revocations: they were said again",
      );
    }
  }
}
