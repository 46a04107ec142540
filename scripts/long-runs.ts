// `npm run suite -- long [part…]`: the tests that are too long for CI, or whose result can change
// without a commit. All parts but the mutants use the full scale and one fresh seed, unless
// COATCHECK_TEST_SCALE or COATCHECK_TEST_SEED is set.

import { spawnSync } from "node:child_process";
import { randomInt } from "node:crypto";

import { ROOT } from "./run-tool.js";

/** The shell command of each part, in the order of a full run. */
const PARTS: ReadonlyMap<string, string> = new Map([
  ["seeds", "npm test && npm run suite -- slow"],
  ["node22", ".ci/with-node 22 npm test"],
  ["node24", ".ci/with-node 24 npm test"],
  ["node26", ".ci/with-node 26 npm run suite -- slow"],
  ["servers", "npm run suite -- servers"],
  ["topologies", "npm run suite -- topologies"],
  ["packages", "npm run suite -- packages"],
  ["bare", "npm run suite -- bare"],
  ["members", "npx knip --config scripts/knip.jsonc --include classMembers"],
  ["leaks", "npm run suite -- leaks"],
  ["bench", "npm run bench -- --quick"],
  ["restores", "npm run bench -- journal restores && npm run bench -- failover"],
  ["faults", "npm run suite -- faults --once"],
  ["votes", "npm run suite -- faults --votes --once"],
  ["crowd", "npm run suite -- crowd"],
  ["stores", "npm run suite -- stores"],
  ["generated", "COATCHECK_TEST_STEPS=100000 npm test -- express-session/generated"],
  ["model", "npm run suite -- model"],
  ["schedules", "npm run suite -- schedules"],
  ["mutants", "npm run suite -- mutants"],
]);

process.exitCode = main(process.argv.slice(2));

function main(names: readonly string[]): number {
  const unknown = names.find((name) => !PARTS.has(name));
  if (unknown !== undefined) {
    if (unknown !== "--help") console.error(`Unknown part "${unknown}".`);
    console.error(`Usage: npm run suite -- long [part…]\nParts: ${[...PARTS.keys()].join(", ")}`);
    console.error("docs/internals/testing.md describes them.");
    return unknown === "--help" ? 0 : 2;
  }
  const seed = process.env["COATCHECK_TEST_SEED"] ?? String(randomInt(1, 2 ** 31));
  const env = { COATCHECK_TEST_SCALE: "full", ...process.env, COATCHECK_TEST_SEED: seed };
  const parts = [...PARTS].filter(([name]) => names.length === 0 || names.includes(name));
  const failed: string[] = [];
  for (const [name, command] of parts) {
    console.log(`\n== ${name}, seed ${seed}`);
    const { status } = spawnSync(command, { shell: true, cwd: ROOT, env, stdio: "inherit" });
    if (status !== 0) failed.push(name);
  }
  console.log(`\n${parts.length - failed.length} passed, ${failed.length} failed`);
  if (failed.length === 0) return 0;
  console.log(
    `To reproduce: COATCHECK_TEST_SEED=${seed} npm run suite -- long ${failed.join(" ")}`,
  );
  return 1;
}
