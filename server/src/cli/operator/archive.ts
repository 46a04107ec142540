import { pipeline } from "node:stream/promises";

import type { Command } from "commander";

import { decryptLine } from "../../audit/archive-line.js";
import { printableJson } from "../../base/printable.js";
import { buildSettings } from "../../configuration/settings.js";
import { readOrRefuse } from "./configuration.js";
import { CommandError, EXIT } from "./exit.js";
import { standardInputLines } from "./input.js";

/** Adds `archive decrypt`. It needs the keys, and neither an authority nor Redis. */
export function addArchiveCommands(program: Command): void {
  program
    .command("archive")
    .description("the archive of ended sessions")
    .command("decrypt")
    .description("print the lines of standard input with their attributes in plain")
    .argument("<config>", "a configuration file that names the keys")
    .addHelpText(
      "after",
      "\nEach line needs the key of its key_id, also one that replicas no longer have:\n" +
        "  coatcheck archive decrypt keys.yaml < ended.jsonl",
    )
    .action(decrypt);
}

async function decrypt(path: string): Promise<void> {
  const { keyring } = buildSettings(readOrRefuse(path), undefined);
  let [number, unopened, firstUnopened] = [0, 0, 0];
  async function* lines(): AsyncGenerator<string> {
    for await (const line of standardInputLines()) {
      number += 1;
      if (line.trim() === "") continue;
      const plain = decryptLine(keyring, line);
      if (plain === undefined) {
        unopened += 1;
        firstUnopened ||= number;
      }
      yield `${printableJson(plain ?? line)}\n`;
    }
  }
  await pipeline(lines, process.stdout, { end: false });
  if (unopened > 0) {
    throw new CommandError(
      EXIT.failed,
      `Lines left as they were, damaged or without their key: ${unopened}. The first is line ${firstUnopened}.`,
    );
  }
}
