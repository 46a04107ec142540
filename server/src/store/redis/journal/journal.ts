import { constants } from "node:fs";
import { access } from "node:fs/promises";

import { Alarm } from "../../../base/alarm.ts";
import type { Clock } from "../../../base/clock.ts";
import type { Log } from "../../../base/log.ts";
import { randomBase62 } from "../../../base/random.ts";
import { StateReporter } from "../../../base/state-reporter.ts";
import type { JournalHealth } from "../../store-metrics.ts";
import { CLOCK_ERROR_MS, dueReceipts, type Defect, defectsOf } from "./defects.ts";
import {
  codeOf,
  type JournalDirectory,
  type JournalScan,
  type Segment,
} from "./journal-directory.ts";
import { SEGMENT_AGE_MAX_MS, SegmentWriter } from "./segment-writer.ts";
import {
  eventLine,
  type JournalEvent,
  type JournalState,
  mergeStates,
  NO_STATE,
  receiptLine,
  SEGMENT_BYTES,
  stateLine,
} from "./segment.ts";

/*
 * The revocation journal: a copy, outside Redis, of the events that ended sessions or tokens.
 * failover/journal-replay.ts applies it after Redis has gone back to older data.
 *
 * An event is retained for the longest lifetime that any session was granted. If an event cannot be
 * written, or is deleted early to respect the size limit, the journal counts as incomplete for as
 * long as that event would have been retained.
 */

/** The interval between checks of the directory, in ms. A new segment also triggers one. */
const MAINTENANCE_MS = 60_000;

const INCOMPLETE =
  "The revocation journal is incomplete. Revocations still work, but restoring an earlier " +
  "backup of Redis could bring revoked sessions back";

interface JournalOptions {
  readonly directory: JournalDirectory;
  readonly bytesMax: number;
  readonly clock: Clock;
  readonly log: Log;
  /** Returns the store's time, in which the times of events are measured. */
  readonly storeNowMs: () => number;
  /** True while the journal is being replayed, when no segment may be deleted. */
  readonly isReplaying: () => boolean;
}

/** Records events durably, deletes expired ones, and tracks whether any were lost. */
export class Journal {
  readonly #options: JournalOptions;
  readonly #writer: SegmentWriter;
  readonly #alarm: Alarm;
  readonly #report: StateReporter;
  /** This instance's marker for lines that were acknowledged but still wait for a slow disk. */
  readonly #overdueMarker: string;
  #state = NO_STATE;
  #bytes = 0;
  #defects: readonly Defect[] = [];
  /** The latest loss that no marker records yet. */
  #loss: { readonly cause: string; readonly atMs: number } | undefined;
  /** The latest segment that has received the receipts for earlier ones. */
  #receiptsSegment: string | undefined;
  #isOverdue = false;
  #maintaining: Promise<void> | undefined;
  #isDue = false;
  #isClosed = false;

  constructor(options: JournalOptions) {
    const { directory, clock, log } = options;
    this.#options = options;
    this.#overdueMarker = directory.markerName(randomBase62(8));
    this.#alarm = new Alarm(clock, this.#maintain);
    this.#report = new StateReporter(clock, ({ problem: cause, isFirst, isRepeat }) => {
      if (isRepeat || (cause === undefined && isFirst)) return;
      if (cause === undefined) log.info({}, "The revocation journal is complete again");
      else log.error({ cause }, INCOMPLETE);
    });
    this.#writer = new SegmentWriter({
      directory,
      clock,
      firstLine: () => stateLine(this.#state),
      onSegment: this.#maintain,
      onLoss: (cause) => {
        this.#recordLoss(cause);
      },
      onOverdue: (isOverdue) => {
        this.#reportOverdue(isOverdue);
      },
    });
  }

  /** The Unix time at which the journal was created, in ms. */
  get sinceMs(): number {
    return this.#state.sinceMs;
  }

  /** The Unix time after which no event is missing, in ms: 0 if none is, Infinity if unknown. */
  get lossUntilMs(): number {
    if (this.#isOverdue) return Infinity;
    const unmarkedMs = this.#loss === undefined ? 0 : this.#loss.atMs + CLOCK_ERROR_MS;
    return this.#defects.reduce((latest, { untilMs }) => Math.max(latest, untilMs), unmarkedMs);
  }

  /** Opens the journal. Rejects with a `RangeError` if its directory cannot be used. */
  async start(): Promise<void> {
    const { directory, clock } = this.#options;
    try {
      await directory.create();
      await access(directory.path, constants.R_OK | constants.W_OK | constants.X_OK);
      this.#state = (await directory.scan()).state;
    } catch (error) {
      throw new RangeError(
        `Cannot use ${directory.path} for the revocation journal (${codeOf(error)}): ` +
          "COATCHECK_JOURNAL_DIR must be a directory that the authority can read and write",
        { cause: error },
      );
    }
    this.#state = mergeStates(this.#state, { ...NO_STATE, sinceMs: Math.floor(clock.wallMs()) });
    this.#writer.append("");
    await this.flushed();
    await this.#maintaining;
    await this.flushed();
  }

  /** Queues an event for writing. */
  append(event: JournalEvent): void {
    if (!this.#isClosed) this.#writer.append(eventLine(event));
  }

  /** Merges values into the journal's state, and queues it for writing if it has changed. */
  updateState(values: Partial<JournalState>): void {
    const before = stateLine(this.#state);
    this.#state = mergeStates(this.#state, { ...NO_STATE, ...values });
    const line = stateLine(this.#state);
    if (line !== before && !this.#isClosed) this.#writer.append(line);
  }

  /** Resolves once everything that is queued is on disk, or the journal counts as incomplete. */
  async flushed(): Promise<void> {
    await this.#writer.saved();
  }

  health(): Omit<JournalHealth, "lossUntilMs"> {
    return { bytes: this.#bytes, isIncomplete: this.#problem() !== undefined };
  }

  /** Writes what is queued, and stops. */
  async close(): Promise<void> {
    // A journal that failed to start has no state, and must not write a segment.
    if (this.#state === NO_STATE) return;
    this.#isClosed = true;
    await this.flushed();
    await this.#maintaining;
    await this.#seal().catch(ignore);
    await this.#markLoss().catch(ignore);
    this.#alarm.cancel();
    this.#report.stop();
    this.#writer.finishSegment();
  }

  #problem(): string | undefined {
    return (
      this.#defects[0]?.text ??
      this.#loss?.cause ??
      (this.#isOverdue ? "the disk is slow" : undefined)
    );
  }

  #recordLoss(cause: string): void {
    const { clock, storeNowMs } = this.#options;
    // Use the later clock, so that a slow one does not make the loss look older than a backup.
    this.#loss = { cause, atMs: Math.max(clock.wallMs(), storeNowMs()) };
    this.#report.record(this.#problem());
    // On a full disk every write fails, so check the directory only once per second.
    if (this.#defects.length === 0) this.#maintain();
    else this.#alarm.set(clock.monotonicMs() + 1_000);
  }

  #reportOverdue(isOverdue: boolean): void {
    const { directory, clock } = this.#options;
    this.#isOverdue = isOverdue;
    this.#report.record(this.#problem());
    const marking = isOverdue
      ? directory.mark(this.#overdueMarker, clock.wallMs())
      : directory.remove(this.#overdueMarker);
    marking.catch(ignore);
  }

  /** Runs the maintenance now, or right after the run that is in progress. */
  readonly #maintain = (): void => {
    this.#isDue = true;
    if (!this.#isClosed) this.#maintaining ??= this.#maintainWhileDue();
  };

  async #maintainWhileDue(): Promise<void> {
    while (this.#isDue) {
      this.#isDue = false;
      try {
        await this.#maintainOnce();
      } catch (error) {
        this.#defects = [
          { text: `the directory cannot be used (${codeOf(error)})`, untilMs: Infinity },
        ];
      }
      this.#report.record(this.#problem());
    }
    this.#maintaining = undefined;
    this.#alarm.set(this.#options.clock.monotonicMs() + MAINTENANCE_MS);
  }

  async #maintainOnce(): Promise<void> {
    const { directory, isReplaying } = this.#options;
    const active = this.#writer.activeName;
    if (!(await directory.has(active ?? "."))) {
      this.#writer.finishSegment();
      this.#recordLoss("its files were deleted");
    }
    let scan = await directory.scan();
    const loss = this.#loss;
    const hasPruned = !isReplaying() && (await this.#prune(scan));
    await this.#markLoss();
    if (hasPruned || loss !== undefined) scan = await directory.scan();
    this.#bytes = scan.segments.reduce((sum, { bytes }) => sum + bytes, 0);
    const markers = new Map([...scan.markers].filter(([name]) => name !== this.#overdueMarker));
    this.#defects = defectsOf({ ...scan, markers }, this.#options.clock.wallMs());
    if (this.#loss === loss) this.#loss = undefined;
    if (active !== undefined && active !== this.#receiptsSegment) {
      this.#receiptsSegment = active;
      this.#appendReceipts(scan, active);
    }
  }

  #appendReceipts(scan: JournalScan, active?: string): void {
    for (const receipt of dueReceipts(scan, this.#state.lifetimeMs)) {
      if (receipt.name !== active) this.#writer.append(receiptLine(receipt));
    }
  }

  /** Writes a receipt for the last segment into one more, so that a truncation of it shows. */
  async #seal(): Promise<void> {
    this.#writer.finishSegment();
    this.#appendReceipts(await this.#options.directory.scan());
    await this.flushed();
  }

  async #markLoss(): Promise<void> {
    if (this.#loss === undefined) return;
    const { directory } = this.#options;
    await directory.mark(directory.markerName("lost"), this.#loss.atMs);
  }

  /** Deletes expired files, and the oldest segments beyond the size limit. True if it did. */
  async #prune({ segments, markers, state }: JournalScan): Promise<boolean> {
    const { directory, clock, bytesMax, storeNowMs } = this.#options;
    // Use the earlier clock, so that one clock that jumps forward deletes nothing.
    const nowMs = Math.min(clock.wallMs(), storeNowMs());
    const expiredMs = nowMs - Math.max(state.lifetimeMs, this.#state.lifetimeMs);
    function hasExpired({ newestMs, createdMs }: Segment): boolean {
      // Another instance may still append to a recent segment.
      return newestMs < expiredMs && createdMs < nowMs - 2 * SEGMENT_AGE_MAX_MS;
    }
    const names = [...markers].filter(([, atMs]) => atMs < expiredMs).map(([name]) => name);
    for (const name of names) await directory.remove(name);
    // Leave space for the active segment to grow.
    let excess = segments.reduce((sum, { bytes }) => sum + bytes, SEGMENT_BYTES) - bytesMax;
    // The newest segment always stays, because it holds the state.
    const older = segments.slice(0, -1).filter(({ name }) => name !== this.#writer.activeName);
    for (const segment of [...older.filter(hasExpired), ...older.filter((s) => !hasExpired(s))]) {
      if (excess <= 0 && !hasExpired(segment)) break;
      const { name, bytes, newestMs } = segment;
      if (newestMs >= expiredMs) await directory.mark(directory.markerName("overflow"), newestMs);
      await directory.remove(name);
      names.push(name);
      excess -= bytes;
    }
    return names.length > 0;
  }
}

function ignore(): void {
  // The log and the metric already report that the journal is incomplete.
}
