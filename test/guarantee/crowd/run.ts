// Runs slow watchers, reconnect storms and restarts with real processes at full size. Nothing is
// random, so there is no seed. A failed scenario prints the folder with every process's output.
//
//   npm run suite -- crowd reconnect-storm   one scenario, or several
//   npm run suite -- crowd --away 300        an outage, or an idle log, of five minutes
//   npm run suite -- crowd --rounds 50       50 restarts of each authority instance
//   npm run suite -- crowd --size 0.1        a tenth of the clients, for a slow machine

import { writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";

import { Deployment } from "../../kit/deployment/deployment.ts";
import { print } from "../../kit/process/print.ts";
import { formatSeconds } from "../../kit/services/service-fleet.ts";
import { AUTHORITY_OUTAGE } from "./authority-outage.ts";
import { type Scenario, CrowdDeployment } from "./deployment.ts";
import { chooseScenarios, type Finding, formatFindings } from "./findings.ts";
import { QUIET_LOG } from "./quiet-log.ts";
import { RECONNECT_STORM } from "./reconnect-storm.ts";
import { ROLLING_RESTART } from "./rolling-restart.ts";
import { STALLED_WATCHERS } from "./stalled-watchers.ts";

const SCENARIOS: readonly Scenario[] = [
  STALLED_WATCHERS,
  RECONNECT_STORM,
  ROLLING_RESTART,
  AUTHORITY_OUTAGE,
  QUIET_LOG,
];

const { values, positionals } = parseArgs({
  options: {
    away: { type: "string", default: "20" },
    rounds: { type: "string", default: "2" },
    size: { type: "string", default: "1" },
  },
  allowPositionals: true,
});
const options = {
  size: positiveOption("size"),
  outageSeconds: positiveOption("away"),
  rounds: positiveOption("rounds"),
};

let missed = 0;
const startedAtMs = performance.now();
for (const scenario of chooseScenarios(SCENARIOS, positionals)) {
  print(`${scenario.name}, at ${String(options.size * 100)} % of its size`);
  const beganAtMs = performance.now();
  const findings = await runScenario(scenario);
  missed += findings.filter(({ isWithin }) => isWithin === false).length;
  const duration = formatSeconds(performance.now() - beganAtMs);
  print(`\n${scenario.name} (${duration}): ${scenario.description}\n${formatFindings(findings)}`);
}
const verdict = missed === 0 ? "every bound was met" : `${String(missed)} bounds were missed`;
print(`${verdict} in ${formatSeconds(performance.now() - startedAtMs)}`);
// Exiting kills every child, including any that never became ready.
process.exit(missed === 0 ? 0 : 1);

function positiveOption(name: keyof typeof values): number {
  const value = Number(values[name]);
  if (value > 0 && value < Infinity) return value;
  throw new Error(`Cannot run with --${name} ${values[name]}: it must be a number above 0`);
}

/** Reports an error in the scenario itself as a failed finding. */
async function runScenario(scenario: Scenario): Promise<readonly Finding[]> {
  await using owner = new Deployment();
  const deployment = await CrowdDeployment.open(owner, options);
  const folder = join(tmpdir(), `coatcheck-${scenario.name}-${String(process.pid)}`);
  try {
    const findings = await scenario.run(deployment);
    if (findings.every(({ isWithin }) => isWithin !== false)) return findings;
    deployment.writeLogs(folder);
    return [...findings, { name: "process output", value: folder, isWithin: undefined }];
  } catch (error) {
    deployment.writeLogs(folder);
    writeFileSync(join(folder, "error"), String(error));
    return [{ name: "ended early", value: `see ${folder}`, isWithin: false }];
  }
}
