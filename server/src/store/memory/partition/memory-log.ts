import { countLeading } from "../../../base/binary-search.ts";
import type { RevocationEvent } from "../../../session/event.ts";
import { compareRevisions, type Revision } from "../../../session/revision.ts";
import { decideResume, type Fork } from "../../../session/rules/resume.ts";
import {
  TRIM_DELAY_MS,
  TRIM_RETAINED_EVENTS_MAX,
  PULL_MAX,
  type PullResult,
} from "../../revocation-log.ts";

/**
 * The maximum number of remembered forks (changes of generation). Positions in older generations
 * get the verdict "too-old".
 */
const FORKS_MAX = 16;

/** An event that has no revision yet. If `cutoff` is true, its revision also becomes its cutoff. */
export type NewEvent = Omit<RevocationEvent, "revision" | "cutoff"> & { readonly cutoff: boolean };

/** The maximum number of events in a log, and their maximum age in ms. */
interface LogLimits {
  readonly logRetention: number;
  readonly logRetentionMs: number;
}

/**
 * The revocation log of one partition. Its length is bounded, its sequence numbers have no gaps,
 * and readers can resume across generations.
 */
export class MemoryLog {
  readonly #partition: number;
  readonly #limits: LogLimits;
  readonly #events: RevocationEvent[] = [];
  readonly #forks: Fork[] = [];
  #head: Revision;
  #trimmedThrough: Revision;

  constructor(start: Revision, limits: LogLimits) {
    this.#partition = start.partition;
    this.#limits = limits;
    this.#head = start;
    this.#trimmedThrough = start;
  }

  /** The newest revision. Right after a new generation starts, no event has this revision. */
  get head(): Revision {
    return this.#head;
  }

  get size(): number {
    return this.#events.length;
  }

  append({ cutoff, ...event }: NewEvent): Revision {
    const revision = { ...this.#head, sequence: this.#head.sequence + 1 };
    this.#head = revision;
    this.#events.push({ ...event, revision, cutoff: cutoff ? revision : undefined });
    if (this.#events.length > this.#limits.logRetention) {
      this.#trimmedThrough = this.#events.shift()?.revision ?? this.#trimmedThrough;
    }
    return revision;
  }

  /** Drops the events that are older than the retention period, by the same rules as Redis. */
  trimExpired(nowMs: number): void {
    const dueMs = nowMs - this.#limits.logRetentionMs;
    if ((this.#events[0]?.atMs ?? Infinity) + TRIM_DELAY_MS > dueMs) return;
    const due = this.#events.findLastIndex(({ atMs }) => atMs <= dueMs) + 1;
    const dropped = this.#events.splice(0, Math.max(due, this.size - TRIM_RETAINED_EVENTS_MAX));
    this.#trimmedThrough = dropped.at(-1)?.revision ?? this.#trimmedThrough;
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
    const count = Math.min(Math.max(limit, 1), PULL_MAX);
    const events = this.#events.slice(first, first + count);
    const last = events.length === count ? events.at(-1) : undefined;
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
    return countLeading(this.#events, ({ revision }) => compareRevisions(revision, position) <= 0);
  }
}
