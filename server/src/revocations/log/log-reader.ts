import type { RevocationEvent } from "../../session/event.ts";
import { compareRevisions, type Revision } from "../../session/revision.ts";
import type { RevocationLog } from "../../store/revocation-log.ts";
import { StoreBehindError, StoreUnavailableError } from "../../store/store-error.ts";
import { entriesAfter, type LogPage } from "./event-frame.ts";
import type { RingEntry } from "./event-ring.ts";
import { FRAME_EVENTS_MAX } from "./watch-options.ts";

/** The maximum concurrent reads per partition, which bounds the cost of lagging watchers. */
const READS_MAX = 32;

/** The number of cached 256-event pages: enough for all concurrent reads to finish together. */
const PAGES_MAX = 32;

interface LogReaderContext {
  readonly log: RevocationLog;
  readonly toEntry: (event: RevocationEvent) => RingEntry;
}

/** A read in flight, and the caller that started it. */
interface Read {
  readonly caller: string;
  readonly page: Promise<LogPage>;
}

/**
 * Reads ranges of one partition's log that are no longer in the ring buffer. Watchers at the same
 * revision share the read and the encoded page. A watcher retains neither, so a stalled client
 * costs only its cursors (I16).
 *
 * A caller may start a read only while it has fewer reads in flight than there are free slots. A
 * single caller thus gets at most half of the slots, which leaves capacity for others.
 */
export class LogReader {
  readonly #partition: number;
  readonly #context: LogReaderContext;
  readonly #reads = new Map<string, Read>();
  #pages: LogPage[] = [];
  // Incremented by `clear`. A page requested earlier may contain lost writes and is not cached.
  #epoch = 0;

  constructor(partition: number, context: LogReaderContext) {
    this.#partition = partition;
    this.#context = context;
  }

  /** Returns a cached page that has the events after `cursor`, if there is one. */
  cached(cursor: Revision): LogPage | undefined {
    return this.#pages.findLast((page) => entriesAfter(page, cursor) !== undefined);
  }

  /**
   * Reads the page after `cursor`. Rejects with `StoreBehindError` if the log has not reached the
   * cursor, and passes on store errors.
   *
   * @param caller the name of the service that needs the page.
   */
  async read(cursor: Revision, caller: string): Promise<LogPage> {
    const key = `${cursor.generation}-${cursor.sequence}`;
    const sharedRead = this.#reads.get(key);
    if (sharedRead !== undefined) {
      return await sharedRead.page;
    }
    const { size } = this.#reads;
    const callerReads = [...this.#reads.values()].filter((read) => read.caller === caller).length;
    if (callerReads >= READS_MAX - size) {
      throw new StoreUnavailableError(
        `Cannot read the log of partition ${this.#partition}: too many concurrent reads ` +
          `(${size} of at most ${READS_MAX}, ${callerReads} of them for this caller)`,
        "no",
      );
    }
    const page = this.#load(cursor).finally(() => {
      this.#reads.delete(key);
    });
    this.#reads.set(key, { caller, page });
    return await page;
  }

  /** Drops the cached pages that have an event up to the time `dueMs`. Returns true if any had. */
  evictUpTo(dueMs: number): boolean {
    const { length } = this.#pages;
    this.#pages = this.#pages.filter(({ entries }) => (entries[0]?.atMs ?? Infinity) > dueMs);
    return this.#pages.length < length;
  }

  /** Empties the page cache. */
  clear(): void {
    this.#pages = [];
    this.#epoch += 1;
  }

  async #load(cursor: Revision): Promise<LogPage> {
    const epoch = this.#epoch;
    const { log } = this.#context;
    const result = await log.pullHistory(this.#partition, cursor, FRAME_EVENTS_MAX);
    const { verdict, head, through } = result;
    // A page that does not advance the cursor would be requested again forever.
    const isStuck = verdict === "continue" && compareRevisions(through, cursor) <= 0;
    if (verdict === "behind" || isStuck) {
      throw new StoreBehindError(
        `Cannot read partition ${this.#partition}: its log has not reached the requested position`,
      );
    }
    const entries = result.events.map((event) => this.#context.toEntry(event));
    const page: LogPage = { from: cursor, through, head, verdict, entries };
    if (epoch === this.#epoch) {
      this.#pages = [...this.#pages.slice(1 - PAGES_MAX), page];
    }
    return page;
  }
}
