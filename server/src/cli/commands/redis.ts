import { type Command, Option } from "commander";

import type { RestoreFlags } from "../actions/restore.ts";
import { CONFIRMATION } from "../common/arguments.ts";
import type { Printer } from "../common/print.ts";
import { REDIS_VARIABLES, variableList } from "../common/variable-help.ts";

/** Adds `doctor` and `restore`, which connect directly to Redis. */
export function addRedisCommands(program: Command, printer: () => Printer): void {
  program
    .command("doctor")
    .option(
      "--strict",
      "also exit with code 1 if there are warnings, except from certificates, idle-eviction, sentinels and single-loss, and for missing Redis replicas",
    )
    .addHelpText(
      "after",
      variableList([
        ...REDIS_VARIABLES,
        "COATCHECK_JOURNAL_DIR",
        "COATCHECK_CONFIG",
        "COATCHECK_EVICT_UNUSED_SESSIONS_AFTER",
        "COATCHECK_EVICT_IDLE_SESSIONS_AFTER",
      ]),
    )
    .action(async (options: { readonly strict?: boolean }) => {
      const { examineRedis } = await import("../actions/doctor.ts");
      await examineRedis(options.strict === true, program.opts(), printer());
    });
  program
    .command("restore")
    .option(
      "--journal <directory...>",
      "the journal directories of all instances that ran since the backup (default: COATCHECK_JOURNAL_DIR)",
    )
    .addOption(
      new Option("--revoke-all", "revoke every session instead; requires --confirm").conflicts(
        "journal",
      ),
    )
    .option("--confirm <phrase>", `must be exactly "${CONFIRMATION}"`)
    .addHelpText(
      "after",
      variableList([...REDIS_VARIABLES, "COATCHECK_JOURNAL_DIR", "COATCHECK_CONFIG"]),
    )
    .action(async (flags: RestoreFlags) => {
      const { restoreRedis } = await import("../actions/restore.ts");
      printer().one(await restoreRedis(flags));
    });
}
