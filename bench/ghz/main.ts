import { resolve } from "node:path";
import { parseArgs } from "node:util";

import { printable } from "#server/base/sanitize.js";
import { connect } from "#server/cli/common/connection.js";

import { runCommand } from "../runner/command.js";
import { formatNumber } from "../runner/report/format.js";
import { TENANT } from "../runner/seed.js";
import { bySecond, latencyOf } from "./latencies.js";
import { type GhzReport, installedGhz } from "./program.js";
import { runLoad } from "./run-load.js";
import { seedLoad } from "./seed-load.js";
import { WORKLOAD_NAMES } from "./workloads.js";

const USAGE = `Usage: npm run bench:ghz -- seed|run <workload> [options] [-- flags for ghz]

Load-tests a running authority with ghz.

Commands:
  seed                 create the workload's sessions and write its ghz configuration
  run                  run ghz, then check that the authority's counters match the calls sent

Workloads: ${WORKLOAD_NAMES.join(", ")}

Options:
  --target HOST:PORT   address of the authority (default: 127.0.0.1:7443)
  --tls                use TLS with the system's CA certificates
  --ca FILE            use TLS and trust this CA certificate
  --cert FILE          client certificate for mutual TLS
  --key FILE           private key for --cert
  --plaintext          allow a connection without TLS to another machine
  --tenant ID          tenant of the test sessions (default: ${TENANT})
  --data DIR           directory for tokens and ghz configurations (default: bench/ghz/data)

Options for seed:
  --subjects N         number of subjects to create sessions for (default: set by the workload)

Options for run:
  --replica HOST:PORT  address of an authority instance behind a load balancer; repeat it for
                       every instance, so that the check can read all their counters
  --shared             allow the counters to rise by more than the calls sent, because other
                       clients also use the authority

To authenticate with a service key, set COATCHECK_SERVICE_KEY_FILE to the file that contains it.
See docs/operations/load-testing.md.`;

/** The limit for `--subjects`. All requests are in one JSON file, which ghz holds in memory. */
const SUBJECTS_MAX = 500_000;

await runCommand(async () => {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      target: { type: "string", default: "127.0.0.1:7443" },
      tls: { type: "boolean" },
      ca: { type: "string" },
      cert: { type: "string" },
      key: { type: "string" },
      plaintext: { type: "boolean" },
      tenant: { type: "string", default: TENANT },
      data: { type: "string", default: "bench/ghz/data" },
      subjects: { type: "string" },
      replica: { type: "string", multiple: true },
      shared: { type: "boolean", default: false },
      help: { type: "boolean", default: false },
    },
  });
  const [command, load, ...flags] = positionals;
  if (values.help || load === undefined || (command !== "seed" && command !== "run")) {
    console.log(USAGE);
    return values.help;
  }
  const loadTarget = {
    options: values,
    connection: connect(values),
    tenantId: values.tenant,
    folder: resolve(values.data),
  };

  if (command === "seed") {
    const subjects = values.subjects === undefined ? undefined : readSubjects(values.subjects);
    console.log(`Creating the sessions for the workload ${load} at ${values.target}`);
    const paths = await seedLoad(loadTarget, load, { subjects });
    console.log(
      `Created the sessions. Next, use "run ${load}" with the same options to send the load and check the results.\nTo run ghz without that check:`,
    );
    for (const path of paths) console.log(`  ${installedGhz() ?? "ghz"} --config ${path}`);
    return true;
  }

  const instances = values.replica?.map((target) => connect({ ...values, target }));
  const reports = await runLoad(loadTarget, load, {
    flags: [...flags, values.target],
    instances,
    isShared: values.shared,
  });
  for (const { name, count, seconds, statuses, calls } of reports) {
    console.log(
      `${name}: ${formatNumber(count / seconds)} calls/s, ${describe(calls)}, ${JSON.stringify(statuses)}`,
    );
    if (name !== "stepped") continue;
    for (const [second, group] of bySecond(calls).entries()) {
      const ok = group.filter(({ isOk }) => isOk).length;
      console.log(`  second ${second + 1}: ${group.length} sent, ${ok} OK, ${describe(group)}`);
    }
  }
  console.log("The run is valid: the authority's counters match the calls that ghz sent.");
  return true;
});

function readSubjects(text: string): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= SUBJECTS_MAX) return Number(text);
  throw new Error(
    `--subjects must be a whole number from 1 to ${SUBJECTS_MAX}, but is "${printable(text.slice(0, 20))}"`,
  );
}

function describe(calls: GhzReport["calls"]): string {
  return [50, 99, 99.9].map((p) => `p${p} ${formatNumber(latencyOf(calls, p))} ms`).join(", ");
}
