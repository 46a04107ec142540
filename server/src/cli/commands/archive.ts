import { pipeline } from "node:stream/promises";

import type { Command } from "commander";

import { decryptLine } from "../../audit/archive-line.js";
import { printableJson } from "../../base/sanitize.js";
import { buildSettings } from "../../configuration/settings.js";
import { CommandError, EXIT } from "../common/exit.js";
import { paragraphs } from "../common/help.js";
import { standardInputLines } from "../common/input.js";
import { readOrRefuse } from "./config.js";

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
      `Could not decrypt ${unopened} of ${number} lines, which were printed unchanged. ` +
        `The first is line ${firstUnopened}. Such a line is damaged, or its key is missing from ${path}.`,
    );
  }
}
