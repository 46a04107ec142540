import { hash } from "node:crypto";
import { existsSync, renameSync, rmSync, writeFileSync } from "node:fs";

import { z } from "zod";

import { describeFileError } from "../../base/files.ts";
import { readTextFile } from "../../base/text.ts";

const FILE_BYTES_MAX = 1_048_576;

const COUNTS = z.record(z.string(), z.number());
const PROGRESS = z.object({
  cursors: z.record(z.string(), z.string()),
  keys: z.number(),
  counts: COUNTS,
  refusals: COUNTS,
  shortened: z.number(),
  /** The names of the attributes that some session had. */
  attributes: z.array(z.string()),
  /** The paths at which some session had a date without a time zone. */
  zoneless: z.array(z.string()).default([]),
});

/**
 * The progress of an import: SCAN cursors, keys scanned, and counts by outcome and refusal reason.
 */
export type Progress = z.infer<typeof PROGRESS>;

export class CheckpointError extends Error {
  override readonly name = "CheckpointError";
}

/**
 * A file that lets an interrupted import resume without rescanning the source. It contains no Redis
 * key or secret. Losing it is safe, because the authority ensures that no session is imported
 * twice.
 */
export class Checkpoint {
  readonly #path: string;
  readonly #optionsHash: string;

  /** @param job the options that decide what is imported. */
  constructor(path: string, job: object) {
    this.#path = path;
    this.#optionsHash = hash("sha256", JSON.stringify(job));
  }

  /**
   * Returns the saved progress, or undefined if the file does not exist. Throws a `CheckpointError`
   * if it is not a checkpoint for the same options.
   */
  read(): Progress | undefined {
    if (!existsSync(this.#path)) return undefined;
    try {
      const file = z.object({ job: z.literal(this.#optionsHash), progress: PROGRESS });
      return file.parse(JSON.parse(readTextFile(this.#path, FILE_BYTES_MAX))).progress;
    } catch {
      throw new CheckpointError(
        `Cannot resume from ${this.#path}: the file is unreadable, or is not a checkpoint of an import with these options. ` +
          "Use the original options, or pass a new path to --checkpoint to start again.",
      );
    }
  }

  /** Replaces the file atomically. Throws a `CheckpointError` if it cannot be written. */
  write(progress: Progress): void {
    try {
      // Without the flush, a power failure could leave an empty file, which `read` rejects.
      const text = JSON.stringify({ job: this.#optionsHash, progress });
      writeFileSync(`${this.#path}.new`, text, { flush: true });
      renameSync(`${this.#path}.new`, this.#path);
    } catch (error) {
      throw new CheckpointError(
        `Cannot write the checkpoint file ${this.#path} ${describeFileError(error)}`,
      );
    }
  }

  remove(): void {
    rmSync(this.#path, { force: true });
  }
}
