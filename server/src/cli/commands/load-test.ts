import { Argument, type Command } from "commander";

import { parseWholeNumber, tenantArgument } from "../common/arguments.ts";
import type { ConnectionOptions } from "../common/credentials.ts";
import { paragraphs } from "../common/help.ts";
import type { Printer } from "../common/print.ts";
import { GHZ_FLAGS } from "../load/flags.ts";
import type { LoadTestFlags } from "../load/load-test.ts";
import { SUBJECTS_MAX, TENANT, WORKLOAD_NAMES } from "../load/workloads.ts";

export function addLoadTestCommand(
  program: Command,
  authority: () => ConnectionOptions,
  printer: () => Printer,
): void {
  program
    .command("load-test")
    .addArgument(new Argument("<workload>", "the calls to send").choices(WORKLOAD_NAMES))
    .argument("[ghz-flags...]", "flags for each ghz process, after --")
    .option("--tenant <id>", "tenant of the test sessions", tenantArgument, TENANT)
    .option(
      "--subjects <number>",
      "number of users to create sessions for; by default the workload sets it",
      (text) => parseWholeNumber(text, SUBJECTS_MAX),
    )
    .option(
      "--instance <address>",
      "an authority instance behind a load balancer, whose counters to read; repeat this option for every instance",
      (address, previous: readonly string[]) => [...previous, address.trim()],
      [],
    )
    .option("--shared", "accept higher counters, because other clients also use the authority")
    .option(
      "--html <file>",
      "write ghz's HTML report, without secrets; further ghz processes add -2, -3 and so on to the name",
    )
    .showHelpAfterError("(flags for ghz go after --; add --help for usage)")
    .addHelpText("after", paragraphs(`Flags for ghz: ${GHZ_FLAGS.join(", ")}.`))
    .action(async (workload: string, flags: readonly string[], settings: LoadTestFlags) => {
      const { loadTest } = await import("../load/load-test.ts");
      await loadTest(authority(), { ...settings, workload, flags }, printer());
    });
}
