import { pipeline } from "node:stream/promises";

import { decryptLine } from "../../audit/archive-line.js";
import { printableJson } from "../../base/sanitize.js";
import { buildSettings } from "../../configuration/settings.js";
import { CommandError, EXIT } from "../common/exit.js";
import { standardInputLines } from "../common/input.js";
import { readConfiguration } from "./config.js";

export async function decrypt(path: string): Promise<void> {
  const { keyring } = buildSettings(readConfiguration(path), undefined);
  let [lineNumber, failures, firstFailedLine] = [0, 0, 0];
  async function* lines(): AsyncGenerator<string> {
    for await (const line of standardInputLines()) {
      lineNumber += 1;
      if (line.trim() === "") continue;
      const decrypted = decryptLine(keyring, line);
      if (decrypted === undefined) {
        failures += 1;
        firstFailedLine ||= lineNumber;
      }
      yield `${printableJson(decrypted ?? line)}\n`;
    }
  }
  await pipeline(lines, process.stdout, { end: false });
  if (failures > 0) {
    throw new CommandError(
      EXIT.failed,
      `Could not decrypt ${failures} of ${lineNumber} lines, which were printed unchanged. ` +
        `The first is line ${firstFailedLine}. Such a line is damaged, or its key is missing from ${path}.`,
    );
  }
}
