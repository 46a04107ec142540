import { ForeignSession, ImportOutcome, type ImportResult } from "@coatcheck/proto";
import { status } from "@grpc/grpc-js";

import { sleep, systemClock } from "../../base/clock.ts";
import type { Progress } from "./checkpoint.ts";
import type { ForeignPage } from "./foreign-redis.ts";
import { type Mapping, mapRecord } from "./mapping.ts";
import { UnreadableError } from "./unreadable.ts";

/** The maximum number of sessions in one ImportSessions call. */
const BATCH_ITEMS_MAX = 64;

/** The maximum size of a batch, below the lowest request limit and above the largest session. */
const BATCH_BYTES_MAX = 98_304;

/**
 * The number of consecutive attempts without progress, a second apart, before the import stops.
 * They span several rate-limit windows.
 */
const STALLED_ATTEMPTS_MAX = 60;

const RETRY_MS = 1000;

/**
 * The maximum number of distinct refusal reasons in a report. A reason can include a class name, so
 * the source could produce many.
 */
const REASONS_MAX = 100;

const RETRYABLE_CODES: ReadonlySet<number> = new Set([
  status.UNAVAILABLE,
  status.RESOURCE_EXHAUSTED,
]);
const REFUSED: number = status.INVALID_ARGUMENT;

const OUTCOMES = new Map<number, string>(
  Object.entries(ImportOutcome).map(([name, outcome]) => [outcome, name.toLowerCase()]),
);

/** The authority returned an error that stops the import. */
export class ImportStoppedError extends Error {
  override readonly name = "ImportStoppedError";
}

interface ImporterOptions {
  readonly mapping: Mapping;
  /** The maximum number of sessions per second. */
  readonly rate: number;
  /** Calls ImportSessions. */
  readonly send: (items: ForeignSession[]) => Promise<readonly ImportResult[]>;
}

/** Sends source sessions to the authority at a limited rate, and counts the outcomes. */
export class Importer {
  readonly progress: Progress;
  readonly #options: ImporterOptions;
  #nextCallAtMs = 0;

  constructor(options: ImporterOptions, from: Progress | undefined) {
    this.#options = options;
    this.progress = from ?? {
      cursors: {},
      keys: 0,
      counts: {},
      refusals: {},
      shortened: 0,
      attributes: [],
      zoneless: [],
    };
  }

  /**
   * Imports a page, and yields after each request, so that the caller can stop. Throws an
   * `ImportStoppedError`, or any error from `send`.
   */
  async *importPage(page: ForeignPage): AsyncGenerator<void> {
    for (const reason of page.refusals ?? []) this.#countRefusal(reason);
    const itemsMax = Math.min(BATCH_ITEMS_MAX, this.#options.rate);
    let batch: ForeignSession[] = [];
    let bytes = 0;
    for (const { item, size } of this.#itemsOf(page)) {
      if (batch.length === itemsMax || bytes + size > BATCH_BYTES_MAX) {
        yield* this.#sendWithRetries(batch);
        [batch, bytes] = [[], 0];
      }
      batch.push(item);
      bytes += size;
    }
    yield* this.#sendWithRetries(batch);
    this.progress.cursors = page.cursors ?? this.progress.cursors;
    this.progress.keys += page.keys;
  }

  #itemsOf({ records }: ForeignPage): { item: ForeignSession; size: number }[] {
    return records.flatMap((record) => {
      try {
        const { attributes, zoneless } = this.progress;
        const item = mapRecord(record, this.#options.mapping, (path) => {
          if (!zoneless.includes(path)) zoneless.push(path);
        });
        if (typeof item === "string") {
          increment(this.progress.counts, item);
          return [];
        }
        for (const name of item.session?.attributes.keys() ?? []) {
          if (!attributes.includes(name)) attributes.push(name);
        }
        const size = ForeignSession.encode(item).finish().length;
        if (size <= BATCH_BYTES_MAX) return [{ item, size }];
        this.#countRefusal(`the mapped fields and attributes exceed ${BATCH_BYTES_MAX} bytes`);
      } catch (error) {
        // End users control these values, so a bad one must not stop the import. Only the message
        // of an `UnreadableError` is reported, because other errors may quote the value.
        this.#countRefusal(
          error instanceof UnreadableError
            ? error.message
            : "a value in the source session cannot be read",
        );
      }
      return [];
    });
  }

  async *#sendWithRetries(batch: ForeignSession[]): AsyncGenerator<void> {
    let pending = batch;
    let stalledAttempts = 0;
    while (pending.length > 0) {
      const waitMs = this.#nextCallAtMs - systemClock.monotonicMs();
      if (waitMs > 0) await sleep(waitMs);
      this.#nextCallAtMs = systemClock.monotonicMs() + (1000 * pending.length) / this.#options.rate;
      const results = await this.#options.send(pending);
      const isFinal = results.map((result) => this.#countResult(result));
      yield;
      const mayRetry = stalledAttempts < STALLED_ATTEMPTS_MAX;
      for (const { error } of results) {
        if (error === undefined || error.code === REFUSED) continue;
        if (mayRetry && RETRYABLE_CODES.has(error.code)) continue;
        throw new ImportStoppedError(
          `The import stopped because the authority returned an error: ${error.message}`,
        );
      }
      stalledAttempts = isFinal.includes(true) ? 0 : stalledAttempts + 1;
      pending = pending.filter((_item, index) => isFinal[index] !== true);
      if (pending.length > 0) await sleep(RETRY_MS);
    }
  }

  /** Counts a result. Returns false if it is not final. */
  #countResult({ outcome, error, shortened }: ImportResult): boolean {
    if (shortened) this.progress.shortened += 1;
    if (error === undefined) increment(this.progress.counts, OUTCOMES.get(outcome) ?? "unknown");
    else if (error.code === REFUSED) this.#countRefusal(error.message);
    else return false;
    return true;
  }

  #countRefusal(reason: string): void {
    const { counts, refusals } = this.progress;
    const hasCapacity = reason in refusals || Object.keys(refusals).length < REASONS_MAX;
    increment(counts, "refused");
    increment(refusals, hasCapacity ? reason : "other reasons");
  }
}

function increment(counts: Record<string, number>, name: string): void {
  counts[name] = (counts[name] ?? 0) + 1;
}
