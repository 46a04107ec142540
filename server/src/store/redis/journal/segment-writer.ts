import { constants } from "node:fs";
import { type FileHandle, open, rm } from "node:fs/promises";
import { join } from "node:path";

import type { Clock } from "../../../base/clock.ts";
import { syncDirectory } from "../../../base/files.ts";
import { codeOf, type JournalDirectory } from "./journal-directory.ts";
import { SEGMENT_BYTES } from "./segment.ts";

/** A segment is not appended to after this time, in ms, so that it can expire. */
export const SEGMENT_AGE_MAX_MS = 3_600_000;

/** The longest time that a revocation waits for the journal's disk, in ms. */
const JOURNAL_WAIT_MAX_MS = 1_000;

/** The most text that waits for the disk. Further lines are lost. */
const WAITING_LENGTH_MAX = 4 * SEGMENT_BYTES;

const { O_APPEND, O_CREAT, O_DSYNC, O_EXCL, O_WRONLY } = constants;

interface WriterOptions {
  readonly directory: JournalDirectory;
  readonly clock: Clock;
  /** Returns the first line of a new segment. */
  readonly firstLine: () => string;
  /** Called after a new segment has been created. */
  readonly onSegment: () => void;
  /** Called if lines were lost, with the cause. */
  readonly onLoss: (cause: string) => void;
  /** Called when callers stop waiting for a slow disk, and again when it has caught up. */
  readonly onOverdue: (isOverdue: boolean) => void;
}

interface OpenSegment {
  readonly name: string;
  readonly file: FileHandle;
  readonly createdMs: number;
  bytes: number;
}

/** Lines that are written together. */
interface Batch {
  text: string;
  readonly released: Promise<void>;
  readonly release: () => void;
}

/** Appends lines to segments. Lines that arrive during a write share the next one. */
export class SegmentWriter {
  readonly #options: WriterOptions;
  #segment: OpenSegment | undefined;
  #writing: Batch | undefined;
  #waiting: Batch | undefined;
  /** True from a timeout until the write in progress ends. Callers do not wait meanwhile. */
  #isStalled = false;
  /** True while lines that callers did not wait for are not on disk. */
  #isOverdue = false;

  constructor(options: WriterOptions) {
    this.#options = options;
  }

  /** The name of the segment that the next line goes to, unless that line starts a new one. */
  get activeName(): string | undefined {
    const segment = this.#segment;
    return segment !== undefined && !this.#isFinished(segment) ? segment.name : undefined;
  }

  /** Queues a line. */
  append(line: string): void {
    const batch = (this.#waiting ??= this.#createBatch());
    if (batch.text.length > WAITING_LENGTH_MAX) this.#options.onLoss("the disk is too slow");
    else batch.text += line;
  }

  /** Resolves once all queued lines are on disk, are lost, or have waited for too long. */
  async saved(): Promise<void> {
    if (!this.#isStalled) await (this.#waiting ?? this.#writing)?.released;
  }

  /** Makes the next line start a new segment. */
  finishSegment(): void {
    this.#segment?.file.close().catch(ignore);
    this.#segment = undefined;
  }

  #createBatch(): Batch {
    const { promise: released, resolve: release }: PromiseWithResolvers<void> =
      Promise.withResolvers();
    const timer = this.#options.clock.setTimer(JOURNAL_WAIT_MAX_MS, () => {
      this.#isStalled = true;
      this.#setOverdue(true);
      release();
    });
    // Start at the end of the event loop turn, so that all replies of this turn share the write.
    if (this.#writing === undefined) {
      setImmediate(() => {
        this.#writeAll().catch(ignore);
      });
    }
    return {
      text: "",
      released,
      release: () => {
        timer.cancel();
        release();
      },
    };
  }

  async #writeAll(): Promise<void> {
    while (this.#waiting !== undefined) {
      const batch = this.#waiting;
      [this.#writing, this.#waiting] = [batch, undefined];
      await this.#write(batch.text).catch((error: unknown) => {
        this.finishSegment();
        this.#options.onLoss(`a write failed with ${codeOf(error)}`);
      });
      batch.release();
      if (!this.#isStalled) this.#setOverdue(false);
      this.#isStalled = false;
    }
    this.#writing = undefined;
    this.#setOverdue(false);
  }

  async #write(text: string): Promise<void> {
    if (this.activeName === undefined) this.finishSegment();
    if (this.#segment === undefined) {
      this.#segment = await this.#create();
      this.#options.onSegment();
    }
    const segment = this.#segment;
    const bytes = Buffer.from(text);
    await segment.file.appendFile(bytes);
    segment.bytes += bytes.length;
  }

  async #create(): Promise<OpenSegment> {
    const { directory, clock, firstLine } = this.#options;
    const createdMs = Math.floor(clock.wallMs());
    const name = directory.segmentName(createdMs);
    const path = join(directory.path, name);
    const file = await open(path, O_WRONLY | O_CREAT | O_EXCL | O_APPEND | O_DSYNC, 0o640);
    try {
      await file.appendFile(firstLine());
      await syncDirectory(directory.path);
    } catch (error) {
      // Otherwise a full disk would collect one empty file per failed write.
      await file.close().finally(() => rm(path, { force: true }));
      throw error;
    }
    return { name, file, createdMs, bytes: 0 };
  }

  #isFinished({ bytes, createdMs }: OpenSegment): boolean {
    return bytes >= SEGMENT_BYTES || this.#options.clock.wallMs() - createdMs >= SEGMENT_AGE_MAX_MS;
  }

  #setOverdue(isOverdue: boolean): void {
    if (isOverdue === this.#isOverdue) return;
    this.#isOverdue = isOverdue;
    this.#options.onOverdue(isOverdue);
  }
}

function ignore(): void {
  // Failed writes are reported through `onLoss`, and closing a flushed file cannot lose anything.
}
