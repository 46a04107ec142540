import { type FileHandle, open } from "node:fs/promises";

import { printableJson } from "../base/printable.js";

const LINE_END = 0x0a;

/** A file that only grows, by whole lines of JSON. */
export class LineFile {
  readonly #path: string;

  constructor(path: string) {
    this.#path = path;
  }

  /**
   * Appends lines, and resolves once the disk has them. Rejects with the system's error, also
   * where there is no line and the file cannot be opened.
   *
   * The file is opened for each call, so that one that was renamed or deleted is begun anew. Where
   * somebody died in the middle of a line, the next one begins on its own.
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

/** True if the last line of a file has no end. */
async function endsInLine(file: FileHandle): Promise<boolean> {
  const { size } = await file.stat();
  if (size === 0) {
    return false;
  }
  const { buffer } = await file.read({ buffer: Buffer.alloc(1), position: size - 1 });
  return buffer[0] !== LINE_END;
}
