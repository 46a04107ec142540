import { existsSync } from "node:fs";
import { rename, writeFile } from "node:fs/promises";
import { dirname } from "node:path";

import { describeFileError, syncDirectory, UnreadableFileError } from "../../base/files.ts";
import { readTextFile } from "../../base/text.ts";
import { CommandError, EXIT } from "../common/exit.ts";

const FILE_BYTES_MAX = 4_096;

/**
 * The file of `watch --checkpoint`. It is replaced atomically, in the background, so that a slow
 * disk does not slow down the output. A checkpoint that lags only repeats events after a restart.
 */
export class CheckpointFile {
  readonly #path: string;
  readonly #failure = new AbortController();
  #unsaved: string | undefined;
  #writing: Promise<void> | undefined;

  constructor(path: string) {
    this.#path = path;
  }

  /** Aborts when a write has failed. `flush` then throws. */
  get failed(): AbortSignal {
    return this.#failure.signal;
  }

  /** Returns the saved checkpoint, or undefined if the file does not exist. */
  read(): string | undefined {
    try {
      return existsSync(this.#path) ? readTextFile(this.#path, FILE_BYTES_MAX) : undefined;
    } catch (error) {
      if (!(error instanceof UnreadableFileError)) throw error;
      throw new CommandError(EXIT.usage, error.message);
    }
  }

  /** Starts writing a checkpoint. A later one replaces it while it is still queued. */
  save(checkpoint: string): void {
    this.#unsaved = checkpoint;
    this.#writing ??= this.#write();
  }

  /** Waits for the last checkpoint to be written. Throws a `CommandError` if a write failed. */
  async flush(): Promise<void> {
    await this.#writing;
    this.failed.throwIfAborted();
  }

  async #write(): Promise<void> {
    try {
      while (this.#unsaved !== undefined) {
        const line = `${this.#unsaved}\n`;
        this.#unsaved = undefined;
        await writeFile(`${this.#path}.new`, line, { flush: true });
        await rename(`${this.#path}.new`, this.#path);
        // If the file were lost, the next run would start from the present and skip events.
        await syncDirectory(dirname(this.#path));
      }
    } catch (error) {
      const message = `Cannot write the checkpoint file ${this.#path} ${describeFileError(error)}`;
      this.#failure.abort(new CommandError(EXIT.usage, message));
    }
    this.#writing = undefined;
  }
}
