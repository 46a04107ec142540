import type { Command } from "commander";

import { type VariableName, VARIABLES } from "../../configuration/environment/variables.ts";
import type { LoadedFile } from "../common/environment-file.ts";
import { CommandError, EXIT } from "../common/exit.ts";
import { paragraphs } from "../common/help.ts";
import { variableList } from "../common/variable-help.ts";

/** Adds `serve`, which runs an authority instance as `npm start` does and never returns. */
export function addServeCommand(program: Command): void {
  program
    .command("serve")
    .showSuggestionAfterError(false)
    .showHelpAfterError(
      "(serve reads variables such as COATCHECK_LISTEN from the environment or from --env <file>; --help lists them)",
    )
    .addHelpText("after", variableList(Object.keys(VARIABLES) as VariableName[]))
    .addHelpText(
      "after",
      paragraphs(
        "The standard OpenTelemetry variables, such as OTEL_EXPORTER_OTLP_ENDPOINT, configure " +
          "the export of traces and metrics.",
      ),
    )
    .action(async () => {
      refuseClientFile(program.opts<{ env?: readonly LoadedFile[] }>().env ?? []);
      await import("../../serve.ts");
      // The authority serves until a signal ends the process.
      await new Promise<never>(() => undefined);
    });
}

/** With a caller's file, the authority would start with its defaults: in memory, and open to all. */
function refuseClientFile(files: readonly LoadedFile[]): void {
  const file = files.find(({ isForClient }) => isForClient);
  if (file === undefined) return;
  throw new CommandError(
    EXIT.usage,
    `Cannot serve with ${file.name}: it has only the variables of a client. Pass the file of an ` +
      "authority instance, such as the authority-1.env that init writes.",
  );
}
