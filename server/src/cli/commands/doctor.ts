import type { Command } from "commander";

import type { Printer } from "../common/print.js";
import { REDIS_VARIABLES, variableList } from "../common/variable-help.js";

/** Adds `doctor`, which connects directly to Redis and checks that it stores sessions safely. */
export function addDoctorCommand(program: Command, printer: () => Printer): void {
  program
    .command("doctor")
    .option("--strict", "also exit with code 1 if there are warnings")
    .addHelpText("after", variableList([...REDIS_VARIABLES, "COATCHECK_CONFIG"]))
    .action(async (options: { readonly strict?: boolean }) => {
      const { examineRedis } = await import("../actions/doctor.js");
      await examineRedis(options.strict === true, printer());
    });
}
