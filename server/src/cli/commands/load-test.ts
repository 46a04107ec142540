import { Argument, type Command } from "commander";

import { parseWholeNumber, tenantArgument } from "../common/arguments.js";
import { connect } from "../common/connection.js";
import { type ConnectionOptions, readServiceKey } from "../common/credentials.js";
import { CommandError, EXIT } from "../common/exit.js";
import { paragraphs } from "../common/help.js";
import { untilStopped } from "../common/long-running.js";
import type { Printer } from "../common/print.js";
import { requireGhz } from "../load/ghz.js";
import { runLoadTest } from "../load/load-test.js";
import { printReports } from "../load/report.js";
import { addressesOf, SUBJECTS_MAX } from "../load/seed-load.js";
import { TENANT } from "../load/sessions.js";
import { WORKLOAD_NAMES } from "../load/workloads.js";

interface LoadTestFlags {
  readonly tenant: string;
  readonly subjects?: number;
  readonly instance: readonly string[];
  readonly shared?: boolean;
}

/**
 * The ghz flags that shape the load. The others would change the requests, which the check and the
 * cleanup depend on, or write tokens and the service key to a file.
 */
const GHZ_FLAGS = [
  ...["async", "rps", "total", "timeout", "duration", "max-duration", "load-*", "concurrency"],
  ...["concurrency-*", "connections", "connect-timeout", "keepalive", "cpus", "lb-strategy"],
  "enable-compression",
].map((name) => `--${name}`);

const GHZ_FLAG = new RegExp(`^(${GHZ_FLAGS.join("|").replaceAll("*", ".+")}|-[rntzxc].*)$`);

export function addLoadTestCommand(
  program: Command,
  authority: () => ConnectionOptions,
  printer: () => Printer,
): void {
  program
    .command("load-test")
    .description(
      "load the authority with ghz, check its counters, and revoke the test sessions; needs the roles issuer, validator, revoker and auditor for all tenants",
    )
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
    .showHelpAfterError("(flags for ghz go after --; add --help for usage)")
    .addHelpText("after", paragraphs(`Flags for ghz: ${GHZ_FLAGS.join(", ")}.`))
    .action(async (workload: string, flags: readonly string[], settings: LoadTestFlags) => {
      checkGhzFlags(flags);
      requireGhz();
      await loadTest(authority(), { ...settings, workload, flags }, printer());
    });
}

function checkGhzFlags(flags: readonly string[]): void {
  // ghz reads further flags from a file that an argument names with @.
  const names = flags.filter((flag) => /^[-@]/.test(flag)).map((flag) => flag.split("=")[0] ?? "");
  const refused = names.find((name) => !GHZ_FLAG.test(name));
  if (refused === undefined) return;
  throw new CommandError(
    EXIT.usage,
    `Cannot pass ${refused.startsWith("--") ? refused : refused.slice(0, 2)} to ghz. Options of coatcheck go before --, and these go after it: ${GHZ_FLAGS.join(", ")}.`,
  );
}

async function loadTest(
  options: ConnectionOptions,
  settings: LoadTestFlags & { readonly workload: string; readonly flags: readonly string[] },
  print: Printer,
): Promise<void> {
  const { workload, flags, subjects, tenant: tenantId, shared: isShared = false } = settings;
  // The key may come from a pipe, which can be read only once.
  const serviceKey = readServiceKey();
  const addresses = settings.instance.length > 0 ? settings.instance : addressesOf(options.target);
  const connection = connect(options, serviceKey);
  const instances = [...new Set(addresses)].map((target) =>
    connect({ ...options, target }, serviceKey),
  );
  const test = { options, connection, tenantId, workload, subjects, flags, instances, isShared };
  // A closed terminal or pipe must not prevent the cleanup.
  process.stderr.on("error", () => undefined);
  try {
    const { reports, errors } = await untilStopped(
      async (stop) => await runLoadTest(test, stop),
      ["SIGINT", "SIGTERM", "SIGHUP"],
    );
    if (reports.length > 0) printReports(reports, print);
    if (errors.length > 0) throw errors[0];
  } finally {
    for (const each of [connection, ...instances]) each.close();
  }
}
