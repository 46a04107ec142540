import type { Command } from "commander";

import { type VariableName, VARIABLES } from "../../configuration/environment/variables.js";
import { paragraphs, variableList } from "./help.js";

/** Adds `serve`, which runs an authority instance as `npm start` does and never returns. */
export function addServeCommand(program: Command): void {
  program
    .command("serve")
    .description("run an authority instance, configured by environment variables")
    .showSuggestionAfterError(false)
    .showHelpAfterError("(serve reads variables such as COATCHECK_LISTEN; --help lists them)")
    .addHelpText("after", variableList(Object.keys(VARIABLES) as VariableName[]))
    .addHelpText(
      "after",
      paragraphs(
        "The standard OpenTelemetry variables, such as OTEL_EXPORTER_OTLP_ENDPOINT, configure " +
          "the export of traces and metrics.",
      ),
    )
    .action(async () => {
      await import("../../main.js");
      // The authority serves until a signal ends the process.
      await new Promise<never>(() => undefined);
    });
}
