import { pipeline } from "node:stream/promises";

import type { Command } from "commander";

import { decryptLine } from "../../audit/archive-line.js";
import { printableJson } from "../../base/sanitize.js";
import { buildSettings } from "../../configuration/settings.js";
import { CommandError, EXIT } from "../common/exit.js";
import { paragraphs } from "../common/help.js";
import { standardInputLines } from "../common/input.js";
import { readConfiguration } from "./config.js";

/** Adds `archive decrypt`, which needs the encryption keys but no authority or Redis. */
export function addArchiveCommands(program: Command): void {
  program
    .command("archive")
    .description("work with the archive of ended sessions")
    .command("decrypt")
    .description("read archive lines from standard input and print them with decrypted attributes")
    .argument("<config>", "configuration file that lists the encryption keys")
    .addHelpText(
      "after",
      paragraphs(
        "The configuration file must list the key for every key_id in the input, including keys " +
          "that the authority no longer uses.",
        "Example:\n  coatcheck archive decrypt keys.yaml < ended.jsonl",
      ),
    )
    .action(decrypt);
}

async function decrypt(path: string): Promise<void> {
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
