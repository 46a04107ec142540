import type { Command } from "commander";

import { paragraphs } from "../common/help.ts";
import type { Printer } from "../common/print.ts";

/** Adds `config check` and `archive decrypt`, which need a configuration file but no authority. */
export function addConfigurationCommands(program: Command, printer: () => Printer): void {
  program
    .command("config")
    .command("check")
    .description(
      "validate a configuration file without starting an authority, and report errors and warnings",
    )
    .argument("<file>", "path of the YAML file, as you would set it in COATCHECK_CONFIG")
    .option("--strict", "also exit with code 1 if there are warnings")
    .action(async (path: string, options: { readonly strict?: boolean }) => {
      const { checkConfiguration } = await import("../actions/config.ts");
      checkConfiguration(path, options.strict === true, printer());
    });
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
      const { decrypt } = await import("../actions/config.ts");
      await decrypt(path);
    });
}
