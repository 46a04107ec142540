import { type FileHandle, open } from "node:fs/promises";

import { printableJson } from "../base/printable.js";

const LINE_END = 0x0a;

/** An append-only file with one JSON value per line. */
export class LineFile {
  readonly #path: string;

  constructor(path: string) {
    this.#path = path;
  }

  /**
   * Appends lines, and resolves once they are flushed to disk. Rejects with the system error if the
   * file cannot be opened or written. It opens the file even if `lines` is empty.
   *
   * Each call reopens the file, so a file that was renamed or deleted is created again. If an
   * earlier writer crashed in the middle of a line, the new data starts on a new line.
   */
  async append(lines: readonly string[]): Promise<void> {
    const file = await open(this.#path, "a+", 0o640);
    try {
      if (lines.length === 0) return;
      const isFile = (await file.stat()).isFile();
      const start = isFile && (await endsInLine(file)) ? "\n" : "";
      await file.writeFile(`${start}${printableJson(lines.join("\n"))}\n`);
      if (isFile) await file.datasync();
    } finally {
      await file.close();
    }
  }
}

/** Returns true if the file is not empty and does not end with a newline. */
async function endsInLine(file: FileHandle): Promise<boolean> {
  const { size } = await file.stat();
  if (size === 0) {
    return false;
  }
  const { buffer } = await file.read({ buffer: Buffer.alloc(1), position: size - 1 });
  return buffer[0] !== LINE_END;
}
