import type { SessionRecord } from "./commands/session-record.ts";

/**
 * How long ended sessions stay queued if no exporter writes the archive, in ms. After a week, the
 * archive is considered abandoned and its memory is freed.
 */
export const ARCHIVE_WAIT_MS_MAX = 7 * 24 * 3_600_000;

/** One step of an archive export, which confirms the previous batch and requests the next. */
export interface ArchiveStep {
  readonly partition: number;
  /** The exporter's name, which must not contain a space. */
  readonly exporter: string;
  /** How long this exporter has exclusive access to the partition's queue, in ms. */
  readonly claimMs: number;
  /** The maximum number of sessions in a batch, from 1 to 1,000. */
  readonly limit: number;
  /** The maximum length of the partition's queue. Further sessions are counted as missed. */
  readonly waitingMax: number;
  /** The batch that has been written since the last step, if any. */
  readonly written: ArchiveBatch | undefined;
}

/** A batch of ended sessions for the exporter to write. */
export interface ArchiveBatch {
  /** The sessions as they were when they ended. */
  readonly records: readonly SessionRecord[];
  /**
   * The number of sessions that cannot be archived, because the queue was full or their record was
   * gone.
   */
  readonly missed: number;
}
