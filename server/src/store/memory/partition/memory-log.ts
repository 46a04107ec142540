import type { RevocationEvent } from "../../../session/event.js";
import { compareRevisions, type Revision } from "../../../session/revision.js";
import { decideResume, type Fork } from "../../../session/rules/resume.js";
import { PULL_MAX, type PullResult } from "../../revocation-log.js";

/**
 * The maximum number of remembered forks (changes of generation). Positions in older generations
 * get the verdict "too-old".
 */
const FORKS_MAX = 16;

/** An event that has no revision yet. If `cutoff` is true, its revision also becomes its cutoff. */
export type NewEvent = Omit<RevocationEvent, "revision" | "cutoff"> & { readonly cutoff: boolean };

/**
 * The revocation log of one partition. Its length is bounded, its sequence numbers have no gaps,
 * and readers can resume across generations.
 */
export class MemoryLog {
  readonly #partition: number;
  readonly #retention: number;
  readonly #events: RevocationEvent[] = [];
  readonly #forks: Fork[] = [];
  #head: Revision;
  #trimmedThrough: Revision;

  constructor(start: Revision, retention: number) {
    this.#partition = start.partition;
    this.#retention = retention;
    this.#head = start;
    this.#trimmedThrough = start;
  }

  /** The newest revision. Right after a new generation starts, no event has this revision. */
  get head(): Revision {
    return this.#head;
  }

  /** The number of events. */
  get size(): number {
    return this.#events.length;
  }

  /** Appends an event and returns its revision. */
  append({ cutoff, ...event }: NewEvent): Revision {
    const revision = { ...this.#head, sequence: this.#head.sequence + 1 };
    this.#head = revision;
    this.#events.push({ ...event, revision, cutoff: cutoff ? revision : undefined });
    if (this.#events.length > this.#retention) {
      this.#trimmedThrough = this.#events.shift()?.revision ?? this.#trimmedThrough;
    }
    return revision;
  }

  /**
   * Reads the events after a position, or returns a verdict that explains why they cannot be read.
   */
  pull(from: Revision | undefined, limit: number): PullResult {
    const head = this.#head;
    const verdict = from === undefined ? "continue" : this.#decide(from);
    if (from === undefined || verdict !== "continue") {
      return { head, verdict, events: [], through: head };
    }
    const first = this.#indexAfter(from);
    const most = Math.min(Math.max(limit, 1), PULL_MAX);
    const events = this.#events.slice(first, first + most);
    const last = events.length === most ? events.at(-1) : undefined;
    return { head, verdict, events, through: last?.revision ?? head };
  }

  /**
   * Drops the newest `lostEvents` events of the current generation, and starts a new generation.
   */
  fork(generation: number, lostEvents: number): void {
    const retained = this.#events.length - this.#indexAfter({ ...this.#head, sequence: 0 });
    const lost = Math.min(lostEvents, retained);
    this.#events.splice(this.#events.length - lost, lost);
    this.#forks.push({
      generation: this.#head.generation,
      lastSequence: this.#head.sequence - lost,
    });
    if (this.#forks.length > FORKS_MAX) {
      this.#forks.shift();
    }
    this.#head = { partition: this.#partition, generation, sequence: 0 };
  }

  #decide(from: Revision): PullResult["verdict"] {
    return decideResume(from, {
      head: this.#head,
      trimmedThrough: this.#trimmedThrough,
      forks: this.#forks,
    });
  }

  /**
   * Finds the first event after a position. It uses binary search, because a reader may be
   * thousands of events behind.
   */
  #indexAfter(position: Revision): number {
    let low = 0;
    let high = this.#events.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const revision = this.#events[middle]?.revision;
      if (revision !== undefined && compareRevisions(revision, position) <= 0) {
        low = middle + 1;
      } else {
        high = middle;
      }
    }
    return low;
  }
}
