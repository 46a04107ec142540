import { resolve } from "node:path";
import { parseArgs } from "node:util";

import { connect } from "#server/cli/operator/connection.js";

import { runCommand } from "../core/command.js";
import { TENANT } from "../core/seed.js";
import { formatNumber } from "../report/format.js";
import { bySecond, latencyOf } from "./latencies.js";
import type { GhzReport } from "./program.js";
import { runLoad } from "./run-load.js";
import { seedLoad } from "./seed-load.js";
import { LOAD_NAMES } from "./workloads.js";

const USAGE = `Usage: npm run bench:ghz -- seed|run <load> [options] [-- flags for ghz]

Loads: ${LOAD_NAMES.join(", ")}

  --target HOST:PORT   the authority (127.0.0.1:7443)
  --tls, --ca FILE, --cert FILE, --key FILE, --plaintext   as for the coatcheck command
  --tenant ID          the tenant of the sessions (${TENANT})
  --data FOLDER        the folder for tokens and configurations (bench/ghz/data)
  --subjects N         seed: this many subjects in place of the load's own number
  --replica HOST:PORT  run: a replica behind the target, for its counters; name each
  --shared             run: others use the authority too, so counters may rise by more

A service key is read from COATCHECK_SERVICE_KEY_FILE. See docs/operations/load-testing.md.`;

/** The most subjects of a load: their requests are one JSON text, which ghz holds in memory. */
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
  const [verb, load, ...flags] = positionals;
  if (values.help || load === undefined || (verb !== "seed" && verb !== "run")) {
    console.log(USAGE);
    return values.help;
  }
  const site = {
    options: values,
    connection: connect(values),
    tenantId: values.tenant,
    folder: resolve(values.data),
  };

  if (verb === "seed") {
    const subjects = values.subjects === undefined ? undefined : readSubjects(values.subjects);
    console.log(`Creating the sessions of ${load} at ${values.target}`);
    const paths = await seedLoad(site, load, { subjects });
    console.log(`Seeded. "run ${load}" runs this and checks the outcomes, which ghz alone cannot:`);
    for (const path of paths) console.log(`  ghz --config ${path}`);
    return true;
  }

  const replicas = values.replica?.map((target) => connect({ ...values, target }));
  const options = { flags: [...flags, values.target], replicas, isShared: values.shared };
  for (const { name, count, seconds, statuses, calls } of await runLoad(site, load, options)) {
    console.log(
      `${name}: ${formatNumber(count / seconds)} calls/s, ${describe(calls)}, ${JSON.stringify(statuses)}`,
    );
    if (name !== "stepped") continue;
    for (const [second, some] of bySecond(calls).entries()) {
      const ok = some.filter(({ isOk }) => isOk).length;
      console.log(`  second ${second + 1}: ${some.length} sent, ${ok} OK, ${describe(some)}`);
    }
  }
  console.log("The authority's counters agree.");
  return true;
});

function readSubjects(text: string): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= SUBJECTS_MAX) return Number(text);
  throw new Error(`--subjects must be a whole number from 1 to ${SUBJECTS_MAX}`);
}

function describe(calls: GhzReport["calls"]): string {
  return [50, 99, 99.9].map((p) => `p${p} ${formatNumber(latencyOf(calls, p))} ms`).join(", ");
}
