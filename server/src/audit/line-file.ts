import { type FileHandle, open, realpath, stat } from "node:fs/promises";
import { dirname } from "node:path";

import { syncDirectory } from "../base/files.ts";
import { printableJson } from "../base/sanitize.ts";
import { LinePipe } from "./line-pipe.ts";

const LINE_END = 0x0a;

/** An append-only file, or a pipe, with one JSON value per line. */
export class LineFile {
  readonly #path: string;
  #pipe: LinePipe | undefined;

  constructor(path: string) {
    this.#path = path;
  }

  /**
   * Appends lines, and resolves once they are flushed to disk. Rejects with the system error if the
   * file cannot be opened or written. It opens the file even if `lines` is empty.
   *
   * Each call reopens a regular file, so one that was renamed or deleted is created again. If an
   * earlier writer crashed in the middle of a line, the new data starts on a new line.
   */
  async append(lines: readonly string[]): Promise<void> {
    const found = await stat(this.#path).catch(() => undefined);
    if (this.#pipe?.inode !== found?.ino) await this.close();
    if (found === undefined || found.isFile()) {
      await this.#appendToFile(lines);
    } else {
      this.#pipe ??= await LinePipe.open(this.#path, found.ino);
      await this.#pipe.append(lines.map(printableJson));
    }
  }

  /** Closes the pipe, if the path is one. */
  async close(): Promise<void> {
    const pipe = this.#pipe;
    this.#pipe = undefined;
    await pipe?.close();
  }

  async #appendToFile(lines: readonly string[]): Promise<void> {
    const file = await open(this.#path, "a+", 0o640);
    try {
      if (lines.length === 0) return;
      const { size } = await file.stat();
      // An empty file may be new, and the store forgets the lines once they are written.
      if (size === 0) await syncDirectory(dirname(await realpath(this.#path)));
      const start = size > 0 && (await endsMidLine(file, size)) ? "\n" : "";
      await file.writeFile(`${start}${printableJson(lines.join("\n"))}\n`);
      await file.datasync();
    } finally {
      await file.close();
    }
  }
}

async function endsMidLine(file: FileHandle, size: number): Promise<boolean> {
  const { buffer } = await file.read({ buffer: Buffer.alloc(1), position: size - 1 });
  return buffer[0] !== LINE_END;
}
