import type { Command } from "commander";

import { paragraphs } from "../common/help.js";

/** Adds `archive decrypt`, which needs the encryption keys but no authority or Redis. */
export function addArchiveCommands(program: Command): void {
  program
    .command("archive")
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
    .action(async (path: string) => {
      const { decrypt } = await import("../actions/archive.js");
      await decrypt(path);
    });
}
