import { countLeading } from "../../base/binary-search.ts";
import type { RevocationEvent } from "../../session/event.ts";
import type { Revision } from "../../session/revision.ts";
import { PULL_MAX, type RevocationLog } from "../../store/revocation-log.ts";

/** The most reads of the log for one lookup. They cover the default of `log_events`. */
const READS_MAX = 16;

/** The events about more than one session in a range of a partition's log. */
interface GroupEventRange {
  /** Oldest first. */
  readonly events: readonly RevocationEvent[];
  /** The end of the range. */
  readonly through: Revision;
}

/**
 * Holds a partition's recent events about a subject, a tenant or all sessions, so that checking a
 * login need not read the far more numerous events about single sessions. It covers one range of one
 * generation without gaps. A lookup that begins earlier extends the range from the log.
 */
export class GroupEvents {
  readonly #log: Pick<RevocationLog, "pullHistory">;
  #events: RevocationEvent[] = [];
  /** The range begins after this revision. */
  #start: Revision;
  #head: Revision;
  #lastRead: Promise<unknown> = Promise.resolve();

  constructor(log: Pick<RevocationLog, "pullHistory">, start: Revision) {
    this.#log = log;
    this.#start = start;
    this.#head = start;
  }

  /** Extends the range by the event that directly follows it. */
  append(event: RevocationEvent): void {
    if (isGroupEvent(event)) this.#events.push(event);
    this.#head = event.revision;
  }

  /** Forgets the events up to the time `dueMs`, and the oldest beyond `capacity`. */
  evict(dueMs: number, capacity: number): void {
    const overdue = countLeading(this.#events, ({ atMs }) => atMs <= dueMs);
    const evicted = this.#events.splice(0, Math.max(overdue, this.#events.length - capacity));
    this.#start = evicted.at(-1)?.revision ?? this.#start;
  }

  /**
   * Returns the events after a revision, as far as this instance has followed the log. Returns
   * undefined if the log no longer has them all.
   */
  async after(from: Revision): Promise<GroupEventRange | undefined> {
    if (from.generation !== this.#head.generation) return { events: [], through: from };
    if (from.sequence >= this.#start.sequence) return this.#slice(from);
    // One read at a time, so that concurrent lookups do not read the same events.
    const read = this.#lastRead.then(() => this.#extendTo(from));
    this.#lastRead = read.catch(() => undefined);
    return await read;
  }

  async #extendTo(from: Revision): Promise<GroupEventRange | undefined> {
    const earlier: RevocationEvent[] = [];
    let cursor = from;
    for (let reads = 0; cursor.sequence < this.#start.sequence; reads += 1) {
      if (reads === READS_MAX) return undefined;
      const limit = Math.min(PULL_MAX, this.#start.sequence - cursor.sequence);
      const page = await this.#log.pullHistory(from.partition, cursor, limit);
      if (page.verdict !== "continue" || page.head.generation !== from.generation) return undefined;
      earlier.push(...page.events.filter(isGroupEvent));
      cursor = page.through;
    }
    if (from.sequence < this.#start.sequence) {
      this.#events = [...earlier, ...this.#events];
      this.#start = from;
    }
    return this.#slice(from);
  }

  #slice(from: Revision): GroupEventRange {
    const first = countLeading(this.#events, ({ revision }) => revision.sequence <= from.sequence);
    const through = from.sequence > this.#head.sequence ? from : this.#head;
    return { events: this.#events.slice(first), through };
  }
}

function isGroupEvent({ target }: RevocationEvent): boolean {
  return target.kind !== "session";
}
