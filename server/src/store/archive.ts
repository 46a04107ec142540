import type { SessionRecord } from "./commands/session-record.js";

/**
 * The time for which ended sessions are kept for an archive that nobody writes out, in ms. After a
 * week it was given up, and its memory is free again.
 */
export const ARCHIVE_WAIT_MS_MAX = 7 * 24 * 3_600_000;

/** A step of an export of the archive: tells what was written out, and asks for more. */
export interface ArchiveStep {
  readonly partition: number;
  /** The name of who asks, without a blank. */
  readonly exporter: string;
  /** The time for which nobody else is handed sessions of the partition, in ms. */
  readonly claimMs: number;
  /** The most sessions of a batch, 1 to 1,000. */
  readonly limit: number;
  /** The most sessions that may wait in the partition; one more is missed. */
  readonly waitingMax: number;
  /** The batch that was written out; undefined: none since the last step. */
  readonly written: ArchiveBatch | undefined;
}

/** Ended sessions to be written out. */
export interface ArchiveBatch {
  /** Each as it was when it ended. */
  readonly records: readonly SessionRecord[];
  /** Sessions that are in no batch and never will be: there was no room, or no record. */
  readonly missed: number;
}
