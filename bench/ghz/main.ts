// `npm run bench:ghz`: `coatcheck load-test` in two steps, which keeps its sessions and ghz files.

import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { parseArgs } from "node:util";

import { printable } from "#server/base/sanitize.ts";
import { connect } from "#server/cli/common/connection.ts";
import type { GhzReport } from "#server/cli/load/ghz.ts";
import { bySecond, latencyOf } from "#server/cli/load/latencies.ts";
import { warnOfOverload } from "#server/cli/load/report.ts";
import { runLoad } from "#server/cli/load/run-load.ts";
import { addressesOf, jobsOf, seedLoad } from "#server/cli/load/seed-load.ts";
import { SUBJECTS_MAX, TENANT, WORKLOAD_NAMES } from "#server/cli/load/workloads.ts";

import { installedGhz, pathWithGhz } from "../../test/kit/process/ghz.ts";
import { runCommand } from "../runner/command.ts";
import { formatNumber } from "../runner/report/format.ts";

const USAGE = `Usage: npm run bench:ghz -- seed|run <workload> [options] [-- flags for ghz]

Load-tests a running authority with ghz, and keeps the sessions and files for further runs.
"coatcheck load-test" does both steps, cleans up, and can write ghz's HTML report.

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
  --instance HOST:PORT address of an authority instance behind a load balancer; repeat it for
                       every instance, so that the check can read all their counters
  --replica HOST:PORT  the same as --instance
  --shared             allow the counters to rise by more than the calls sent, because other
                       clients also use the authority

To authenticate with a service key, set COATCHECK_SERVICE_KEY_FILE to the file that contains it.
See docs/operations/load-testing.md.`;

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
      instance: { type: "string", multiple: true },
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
    const paths = await seedLoad(loadTarget, load, { subjects, flags });
    console.log(
      `Created the sessions. Next, use "run ${load}" with the same options to send the load and check the results.\nTo run ghz without that check:`,
    );
    for (const path of paths) console.log(`  ${installedGhz() ?? "ghz"} --config ${path}`);
    return true;
  }

  for (const { files } of jobsOf(loadTarget, load)) {
    if (existsSync(files.data)) continue;
    throw new Error(
      `${files.data} does not exist. Run "seed" for this workload first, with the same --data directory`,
    );
  }
  process.env["PATH"] = pathWithGhz();
  const listed = [...(values.instance ?? []), ...(values.replica ?? [])];
  const addresses = listed.length > 0 ? listed : addressesOf(values.target);
  const reports = await runLoad(loadTarget, load, {
    flags,
    instances: addresses.map((target) => connect({ ...values, target })),
    allowsRefusals: true,
    isShared: values.shared,
  });
  for (const { name, count, succeeded, seconds, statuses, calls } of reports) {
    console.log(
      `${name}: ${formatNumber(count / seconds)} calls/s, ${describe(calls)}, ${JSON.stringify(statuses)}`,
    );
    if (succeeded < count)
      console.log(
        `  goodput ${formatNumber(succeeded / seconds)} calls/s, ${count - succeeded} calls failed`,
      );
    if (name !== "stepped") continue;
    for (const [second, group] of bySecond(calls).entries()) {
      const ok = group.filter(({ isOk }) => isOk).length;
      console.log(`  second ${second + 1}: ${group.length} sent, ${ok} OK, ${describe(group)}`);
    }
  }
  console.log("The run is valid: the authority's counters match the calls that ghz sent.");
  warnOfOverload(reports);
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
