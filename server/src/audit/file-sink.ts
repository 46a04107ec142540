import type { Clock, Timer } from "../base/clock.ts";
import type { Log } from "../base/log.ts";
import { randomBase62 } from "../base/random.ts";
import { StateReporter } from "../base/state-reporter.ts";
import { LineFile } from "./line-file.ts";

/** The interval at which the store is polled for new entries, in ms. */
const INTERVAL_MS = 1_000;

/** How long taking a batch reserves a stream for this authority instance, in ms. */
const CLAIM_MS = 10_000;

/**
 * The pause after a failed write, in ms. It outlasts a claim, so another instance can take over.
 */
const RETRY_MS = 30_000;

/** The minimum interval between log lines about missed entries, in ms. */
const MISSED_LINE_MS = 10_000;

/** The maximum consecutive batches from one feed, so that a busy feed cannot starve others. */
const TURN_BATCHES_MAX = 10;

/** How a feed's turn ended. A store failure is logged elsewhere. */
type TurnResult = "empty" | "more" | "store-failed";

export interface LineBatch {
  readonly lines: readonly string[];
  /** The number of entries that were discarded before any instance exported them. */
  readonly missed: number;
}

/** Identifies an exporter, and how long in ms each batch reserves the feed for it. */
export interface Claim {
  readonly exporter: string;
  readonly claimMs: number;
}

/** One stream of entries in one partition of the store. */
interface Feed {
  readonly partition: number;
  readonly stream: string;
  /** Yields batches until none is left. Requesting the next batch acknowledges the previous one. */
  read(claim: Claim): AsyncIterator<LineBatch, void>;
}

/** The path of an export file and the dependencies for writing it. */
export interface SinkFile {
  readonly path: string;
  readonly clock: Clock;
  readonly log: Log;
}

/** The file together with the feeds to export to it. */
interface FileSinkOptions extends SinkFile {
  /** The nouns used in log lines, such as "the audit trail" and "audit entries". */
  readonly words: { readonly whole: string; readonly entries: string };
  readonly feeds: readonly Feed[];
}

/**
 * Exports entries from the store to a file, one JSON line per entry.
 *
 * The store tracks the export position, which advances only after the lines are on disk. Each entry
 * is thus written at least once, by whichever authority instance reads it first. If an instance is
 * killed before it acknowledges a batch, that batch is written twice. No RPC waits for the export.
 */
export class FileSink {
  readonly #options: FileSinkOptions;
  readonly #file: LineFile;
  readonly #exporter = randomBase62(22);
  readonly #state: StateReporter;
  #timer: Timer | undefined;
  #round: Promise<void> = Promise.resolve();
  #isStopped = false;
  #written = 0;
  #problem: string | undefined;
  #missed = 0;
  #missedLogged = 0;
  #missedLoggedAtMs = -Infinity;

  constructor(options: FileSinkOptions) {
    this.#options = options;
    this.#file = new LineFile(options.path);
    this.#state = new StateReporter(options.clock, ({ problem }) => {
      if (problem === undefined) {
        options.log.info({}, `${options.words.whole} is now being written to its file`);
      } else {
        options.log.error(
          { reason: problem },
          `cannot write ${options.words.whole} to its file; retrying every ${RETRY_MS / 1000} ` +
            "s. Check the path, its permissions and free disk space, or the reader of a pipe",
        );
      }
    });
  }

  /** The entries written since the start. */
  get written(): number {
    return this.#written;
  }

  /** The number of missed entries recorded in the file since the start. */
  get missed(): number {
    return this.#missed;
  }

  /** True from a failed write until this or another instance has exported the backlog. */
  get isFailing(): boolean {
    return this.#problem !== undefined;
  }

  /**
   * Registers with each feed without claiming it, so that the store retains entries from now on.
   */
  async register(): Promise<void> {
    const claim = { exporter: this.#exporter, claimMs: 0 };
    // If the store is unreachable, the first export round registers instead.
    await Promise.allSettled(
      this.#options.feeds.map(async (feed) => await feed.read(claim).next()),
    );
  }

  /** Starts exporting after the first interval. */
  start(): void {
    this.#schedule(INTERVAL_MS);
  }

  /** Exports the remaining entries, unless writes are failing, and stops. */
  async stop(): Promise<void> {
    if (this.#isStopped) {
      return;
    }
    this.#isStopped = true;
    this.#timer?.cancel();
    await this.#round;
    if (!this.isFailing) await this.#writeAll();
    await this.#file.close();
  }

  #schedule(delayMs: number): void {
    this.#timer = this.#options.clock.setTimer(delayMs, () => {
      this.#round = this.#writeAll().then(() => {
        if (!this.#isStopped) this.#schedule(this.isFailing ? RETRY_MS : INTERVAL_MS);
      });
    });
  }

  /** Drains all feeds. A feed that cannot be read does not block the others. */
  async #writeAll(): Promise<void> {
    try {
      // Open the file even without entries, so that a missing directory is reported early.
      await this.#append([]);
      const results = new Set<TurnResult>();
      do {
        results.clear();
        for (const feed of this.#options.feeds) results.add(await this.#writeFeed(feed));
        this.#logMissed();
      } while (results.has("more"));
      if (!results.has("store-failed")) this.#setProblem(undefined);
    } catch {
      // Nothing is lost: the next round begins where this one ended.
      this.#logMissed();
    }
  }

  /** Writes up to `TURN_BATCHES_MAX` batches of one feed. */
  async #writeFeed(feed: Feed): Promise<TurnResult> {
    const { partition, stream } = feed;
    const batches = feed.read({ exporter: this.#exporter, claimMs: CLAIM_MS });
    for (let batchCount = 0; ; batchCount += 1) {
      let next: IteratorResult<LineBatch, void>;
      try {
        next = await batches.next();
      } catch {
        return "store-failed";
      }
      if (next.done === true) {
        return "empty";
      }
      // This read acknowledged the previous batch. The store will return the current one again.
      if (batchCount === TURN_BATCHES_MAX) return "more";
      const { lines, missed } = next.value;
      // Record a gap in the file too, so that it is visible without the server log.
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
      this.#setProblem(codeOf(error));
      throw error;
    }
  }

  #setProblem(problem: string | undefined): void {
    this.#problem = problem;
    this.#state.record(problem);
  }

  /** Logs the number of missed entries, at most every ten seconds. */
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

/** Returns the code of a system error. Its message would only add the configured path. */
function codeOf(error: unknown): string {
  return error instanceof Error && "code" in error ? String(error.code) : "unknown";
}
