import type { Command } from "commander";

import type { Printer } from "../common/print.js";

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
      const { checkConfiguration } = await import("../actions/config.js");
      checkConfiguration(path, options.strict === true, printer());
    });
}
