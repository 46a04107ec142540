import type { Clock, Timer } from "../base/clock.js";
import type { Log } from "../base/log.js";
import { randomBase62 } from "../base/random.js";
import { StateReport } from "../base/state-report.js";
import { LineFile } from "./line-file.js";

/** The time between two looks at the store, in ms. */
const INTERVAL_MS = 1_000;

/** The time for which other replicas leave a stream to the one that took a batch of it, in ms. */
const CLAIM_MS = 10_000;

/** The pause after a failed write, in ms. It outlasts a claim: a replica whose disk works goes on. */
const RETRY_MS = 30_000;

/** The least time between two lines of the log about missed entries, in ms. */
const MISSED_LINE_MS = 10_000;

/** The batches of one partition that are written to a file in a row: a busy one starves no other. */
const TURN_BATCHES_MAX = 10;

/** The state of a feed after its turn. A store that is away has its own lines in the log. */
type TurnEnd = "empty" | "more" | "away";

/** Lines to be written. */
export interface LineBatch {
  readonly lines: readonly string[];
  /** The entries that went before anybody wrote them. */
  readonly missed: number;
}

/** The name of who reads a feed, and the ms for which a batch keeps others from it. */
export interface Claim {
  readonly exporter: string;
  readonly claimMs: number;
}

/** Entries of one partition of the store. */
interface Feed {
  readonly partition: number;
  readonly stream: string;
  /** Reads batches until there is none. Asking for the next says that the one before is on the disk. */
  read(claim: Claim): AsyncIterator<LineBatch, void>;
}

/** A file, and the parts that writing to it takes. */
export interface SinkFile {
  readonly path: string;
  readonly clock: Clock;
  readonly log: Log;
}

/** The same with what is written to it. */
interface FileSinkOptions extends SinkFile {
  /** The whole and its entries as the log calls them: "the audit trail", "audit entries". */
  readonly words: { readonly whole: string; readonly entries: string };
  readonly feeds: readonly Feed[];
}

/**
 * Writes what the store has kept for it to a file, one line of JSON an entry.
 *
 * The store keeps what was written out, and is told after the lines are on the disk. So each entry
 * is written at least once, by whichever replica comes first; one that is killed in between leaves
 * entries that are written twice. No call waits for any of it.
 */
export class FileSink {
  readonly #options: FileSinkOptions;
  readonly #file: LineFile;
  readonly #exporter = randomBase62(22);
  readonly #state: StateReport;
  #timer: Timer | undefined;
  #round: Promise<void> = Promise.resolve();
  #isStopped = false;
  #written = 0;
  #trouble: string | undefined;
  #missed = 0;
  #missedLogged = 0;
  #missedLoggedAtMs = -Infinity;

  constructor(options: FileSinkOptions) {
    this.#options = options;
    this.#file = new LineFile(options.path);
    this.#state = new StateReport(options.clock, ({ trouble }) => {
      if (trouble === undefined) {
        options.log.info({}, `${options.words.whole} is now being written to its file`);
      } else {
        options.log.error(
          { reason: trouble },
          `cannot write ${options.words.whole} to its file; retrying every ${RETRY_MS / 1000} ` +
            "s. Check the path, its permissions and free disk space",
        );
      }
    });
  }

  /** The entries written since the start. */
  get written(): number {
    return this.#written;
  }

  /** The entries that the file was told of as missed, since the start. */
  get missed(): number {
    return this.#missed;
  }

  /** True from a failed write until all is written again, by this replica or another. */
  get isFailing(): boolean {
    return this.#trouble !== undefined;
  }

  /** Asks once for each feed and takes nothing, so that the store keeps what comes from now on. */
  async announce(): Promise<void> {
    const claim = { exporter: this.#exporter, claimMs: 0 };
    // A store that is away is asked again in the first round.
    await Promise.allSettled(
      this.#options.feeds.map(async (feed) => await feed.read(claim).next()),
    );
  }

  /** Begins to write, after the first interval. */
  start(): void {
    this.#schedule(INTERVAL_MS);
  }

  /** Writes what there is, once more, and ends. */
  async stop(): Promise<void> {
    if (this.#isStopped) {
      return;
    }
    this.#isStopped = true;
    this.#timer?.cancel();
    await this.#round;
    if (!this.isFailing) await this.#writeAll();
  }

  #schedule(delayMs: number): void {
    this.#timer = this.#options.clock.setTimer(delayMs, () => {
      this.#round = this.#writeAll().then(() => {
        if (!this.#isStopped) this.#schedule(this.isFailing ? RETRY_MS : INTERVAL_MS);
      });
    });
  }

  /** Writes what every feed has. One that cannot be read does not keep the others. */
  async #writeAll(): Promise<void> {
    try {
      // A missing folder shows before there is an entry.
      await this.#append([]);
      const ends = new Set<TurnEnd>();
      do {
        ends.clear();
        for (const feed of this.#options.feeds) ends.add(await this.#writeFeed(feed));
        this.#logMissed();
      } while (ends.has("more"));
      if (!ends.has("away")) this.#note(undefined);
    } catch {
      // Nothing is lost: the next round begins where this one ended.
      this.#logMissed();
    }
  }

  /** Gives a feed one turn. */
  async #writeFeed(feed: Feed): Promise<TurnEnd> {
    const { partition, stream } = feed;
    const batches = feed.read({ exporter: this.#exporter, claimMs: CLAIM_MS });
    for (let taken = 0; ; taken += 1) {
      let next: IteratorResult<LineBatch, void>;
      try {
        next = await batches.next();
      } catch {
        return "away";
      }
      if (next.done === true) {
        return "empty";
      }
      // Asking has told the store of the batch before. This one is handed out again.
      if (taken === TURN_BATCHES_MAX) return "more";
      const { lines, missed } = next.value;
      // A gap is a line too, so that whoever reads the file alone knows of it.
      const gap = missed === 0 ? [] : [JSON.stringify({ missed, partition, stream })];
      await this.#append([...gap, ...lines]);
      this.#written += lines.length;
      this.#missed += missed;
    }
  }

  async #append(lines: readonly string[]): Promise<void> {
    try {
      await this.#file.append(lines);
    } catch (error) {
      this.#note(codeOf(error));
      throw error;
    }
  }

  #note(trouble: string | undefined): void {
    this.#trouble = trouble;
    this.#state.note(trouble);
  }

  /** Says how many entries nobody could write, not more often than every ten seconds. */
  #logMissed(): void {
    const { clock, log, words } = this.#options;
    const nowMs = clock.monotonicMs();
    if (this.#missed > this.#missedLogged && nowMs - this.#missedLoggedAtMs >= MISSED_LINE_MS) {
      log.warn(
        { missed: this.#missed - this.#missedLogged },
        `some ${words.entries} were discarded before they could be exported, so the file has a gap`,
      );
      this.#missedLogged = this.#missed;
      this.#missedLoggedAtMs = nowMs;
    }
  }
}

/** The code of a system's error. Its text has the path, which is the operator's own. */
function codeOf(error: unknown): string {
  return error instanceof Error && "code" in error ? String(error.code) : "unknown";
}
