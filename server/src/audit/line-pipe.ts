import { constants } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";

import { sleep, systemClock } from "../base/clock.ts";

/** How long a reader may take nothing before the write fails, in ms. */
const STALL_MAX_MS = 5_000;

/** The interval between attempts to write to a full pipe, in ms. */
const RETRY_MS = 10;

const { O_NOCTTY, O_NONBLOCK, O_WRONLY } = constants;

/**
 * A pipe or device that takes lines. It stays open, because closing a named pipe ends its reader's
 * input or discards unread lines. No write blocks, because a blocked thread would prevent the exit.
 */
export class LinePipe {
  readonly inode: number;
  readonly #file: FileHandle;
  #endsMidLine = false;

  private constructor(file: FileHandle, inode: number) {
    this.#file = file;
    this.inode = inode;
  }

  /** Rejects with ENXIO if a named pipe has no reader. */
  static async open(path: string, inode: number): Promise<LinePipe> {
    return new LinePipe(await open(path, O_WRONLY | O_NONBLOCK | O_NOCTTY), inode);
  }

  /** Rejects with EPIPE if the reader has gone, and with EAGAIN if it has stopped reading. */
  async append(lines: readonly string[]): Promise<void> {
    // A pipe takes a short write whole, so other writers cannot split a line that is written alone.
    for (const line of lines) {
      let bytes = Buffer.from(`${this.#endsMidLine ? "\n" : ""}${line}\n`);
      while (bytes.length > 0) {
        bytes = bytes.subarray(await this.#writeSome(bytes));
        this.#endsMidLine = bytes.length > 0;
      }
    }
  }

  async close(): Promise<void> {
    await this.#file.close();
  }

  async #writeSome(bytes: Buffer): Promise<number> {
    const endsAtMs = systemClock.monotonicMs() + STALL_MAX_MS;
    for (;;) {
      try {
        return (await this.#file.write(bytes)).bytesWritten;
      } catch (error) {
        const isFull = (error as NodeJS.ErrnoException).code === "EAGAIN";
        if (!isFull || systemClock.monotonicMs() > endsAtMs) throw error;
        await sleep(RETRY_MS);
      }
    }
  }
}
