import type { RevocationEvent } from "../../session/event.js";
import { compareRevisions, type Revision } from "../../session/revision.js";
import type { RevocationLog } from "../../store/revocation-log.js";
import { StoreBehindError, StoreUnavailableError } from "../../store/store-error.js";
import { entriesAfter, type LogPage } from "./event-frame.js";
import type { RingEntry } from "./event-ring.js";
import { FRAME_EVENTS_MAX } from "./watch-options.js";

/** Reads of one partition at once. They bound what any number of watchers that are behind can cost. */
const READS_MAX = 32;

/** Pages of 256 events kept: every read in flight finds room for its own when all end together. */
const PAGES_MAX = 32;

/** The parts that a reader works with. */
interface LogReaderEnvironment {
  readonly log: RevocationLog;
  readonly toEntry: (event: RevocationEvent) => RingEntry;
}

/** A read under way, and the caller that it was begun for. */
interface Read {
  readonly caller: string;
  readonly page: Promise<LogPage>;
}

/**
 * Reads stretches of one partition's log that have left the ring. Watchers at
 * the same place share the read and the encoded page. A watcher holds neither,
 * so a client that does not read costs no more than its cursors (I16).
 *
 * A caller has no more reads under way than are left for others: alone it has half of them, and
 * whoever asks for many places leaves room for whoever asks for one.
 */
export class LogReader {
  readonly #partition: number;
  readonly #environment: LogReaderEnvironment;
  readonly #reads = new Map<string, Read>();
  #pages: LogPage[] = [];
  // A page read before `clear` belongs to a history that may be gone.
  #epoch = 0;

  constructor(partition: number, environment: LogReaderEnvironment) {
    this.#partition = partition;
    this.#environment = environment;
  }

  /** Finds a page, read lately, that has the events after `cursor`. */
  cached(cursor: Revision): LogPage | undefined {
    return this.#pages.findLast((page) => entriesAfter(page, cursor) !== undefined);
  }

  /**
   * Reads the page after `cursor`. Rejects with `StoreBehindError` where the
   * log does not know the cursor yet, and with what the store rejects with.
   *
   * @param caller the name of the service that the page is for.
   */
  async read(cursor: Revision, caller: string): Promise<LogPage> {
    const key = `${cursor.generation}-${cursor.sequence}`;
    const shared = this.#reads.get(key);
    if (shared !== undefined) {
      return await shared.page;
    }
    const { size } = this.#reads;
    const own = [...this.#reads.values()].filter((read) => read.caller === caller).length;
    if (own >= READS_MAX - size) {
      throw new StoreUnavailableError(
        `Cannot read the log of partition ${this.#partition}: too many concurrent reads ` +
          `(${size} of at most ${READS_MAX}, ${own} of them for this caller)`,
        "no",
      );
    }
    const page = this.#load(cursor).finally(() => {
      this.#reads.delete(key);
    });
    this.#reads.set(key, { caller, page });
    return await page;
  }

  /** Forgets every page. */
  clear(): void {
    this.#pages = [];
    this.#epoch += 1;
  }

  async #load(cursor: Revision): Promise<LogPage> {
    const epoch = this.#epoch;
    const { log } = this.#environment;
    const result = await log.pullHistory(this.#partition, cursor, FRAME_EVENTS_MAX);
    const { verdict, head, through } = result;
    // A page that leads nowhere would be asked for again and again.
    const isStuck = verdict === "continue" && compareRevisions(through, cursor) <= 0;
    if (verdict === "behind" || isStuck) {
      throw new StoreBehindError(
        `Cannot read partition ${this.#partition}: its log has not reached the requested position`,
      );
    }
    const entries = result.events.map((event) => this.#environment.toEntry(event));
    const page: LogPage = { from: cursor, through, head, verdict, entries };
    if (epoch === this.#epoch) {
      this.#pages = [...this.#pages.slice(1 - PAGES_MAX), page];
    }
    return page;
  }
}
