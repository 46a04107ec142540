// `npm run test:crowd`: slow watchers, herds and restarts, with real processes at full size, and a
// table of what became of each. Nothing is drawn by lot, so there is no seed. Where a bound was
// missed, the folder is printed that has the output of every process.
//
//   npm run test:crowd -- reconnect-storm       one scenario, or several
//   npm run test:crowd -- --away 300            with the authority away, or the log quiet, for five minutes
//   npm run test:crowd -- --rounds 50           with so many restarts of each replica
//   npm run test:crowd -- --size 0.1            with a tenth of everybody, for a slow machine

import { writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";

import { Deployment } from "../../kit/deployment/deployment.js";
import { chooseScenarios, type Finding, formatFindings } from "../../kit/scenario.js";
import { formatSeconds } from "../../kit/services/service-fleet.js";
import { AUTHORITY_AWAY } from "./authority-outage.js";
import { type Play, Stage } from "./deployment.js";
import { QUIET_LOG } from "./quiet-log.js";
import { RECONNECT_STORM } from "./reconnect-storm.js";
import { ROLLING_RESTART } from "./rolling-restart.js";
import { STALLED_WATCHERS } from "./stalled-watchers.js";

const PLAYS: readonly Play[] = [
  STALLED_WATCHERS,
  RECONNECT_STORM,
  ROLLING_RESTART,
  AUTHORITY_AWAY,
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
  size: positive("size"),
  awaySeconds: positive("away"),
  rounds: positive("rounds"),
};

// A signal ends the children only by way of an exit.
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => process.exit(1));

let missed = 0;
const startedAtMs = performance.now();
for (const play of chooseScenarios(PLAYS, positionals)) {
  print(`${play.name}, at ${String(options.size * 100)} % of its size\n`);
  const beganAtMs = performance.now();
  const findings = await perform(play);
  missed += findings.filter(({ isWithin }) => isWithin === false).length;
  const took = formatSeconds(performance.now() - beganAtMs);
  print(`\n${play.name} (${took}): ${play.description}\n${formatFindings(findings)}\n`);
}
const verdict = missed === 0 ? "every bound was kept" : `${String(missed)} bounds were missed`;
print(`${verdict} in ${formatSeconds(performance.now() - startedAtMs)}\n`);
// An exit ends every child, also one that never came up.
process.exit(missed === 0 ? 0 : 1);

function positive(name: keyof typeof values): number {
  const value = Number(values[name]);
  if (value > 0 && value < Infinity) return value;
  throw new Error(`Cannot run with --${name} ${values[name]}: it must be a number above 0`);
}

/** Plays one scenario. A failure of the play itself is a finding, too. */
async function perform(play: Play): Promise<readonly Finding[]> {
  await using owner = new Deployment();
  const stage = await Stage.open(owner, options);
  const folder = join(tmpdir(), `coatcheck-${play.name}-${String(process.pid)}`);
  try {
    const findings = await play.play(stage);
    if (findings.every(({ isWithin }) => isWithin !== false)) return findings;
    stage.save(folder);
    return [...findings, { name: "output of all", value: folder, isWithin: undefined }];
  } catch (error) {
    stage.save(folder);
    writeFileSync(join(folder, "error"), String(error));
    return [{ name: "ended early", value: `see ${folder}`, isWithin: false }];
  }
}

function print(text: string): void {
  process.stdout.write(text);
}
