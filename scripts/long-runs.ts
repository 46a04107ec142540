// `npm run suite -- long [--record] [part…]`: the tests that are too long for CI, or whose result can
// change without a commit. All parts but the mutants use the full scale and one fresh seed, unless
// COATCHECK_TEST_SCALE or COATCHECK_TEST_SEED is set.

import { execFileSync, spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";

import { RECORDS_FILE, saveRecord, summarize } from "./run-records.ts";
import { ROOT } from "./run-tool.ts";

const RELEASES = readFileSync(join(ROOT, "test/compat/releases.txt"), "utf8");
const LATEST_RELEASE = RELEASES.match(/^\w+/gm)?.at(-1) ?? "HEAD";

/** The shell command of each part, in the order of a full run. */
const PARTS: ReadonlyMap<string, string> = new Map([
  ["seeds", "npm test && npm run suite -- slow"],
  ["servers/valkey-9", "npm run suite -- servers valkey-9"],
  ["servers/redis-8", "npm run suite -- servers redis-8"],
  ["servers/redis-7", "npm run suite -- servers redis-7"],
  ["topologies", "npm run suite -- topologies"],
  ["packages", "npm run suite -- packages"],
  ["bare", "npm run suite -- bare"],
  ["leaks", "npm run suite -- leaks"],
  ["http2", "npm run suite -- http2"],
  ["bench", "npm run bench -- --quick"],
  ["soak", "npm run bench -- soak --minutes 60"],
  ["fleet", "npm run bench -- long/fleet --out bench/results/recorded"],
  ["restores", "npm run bench -- journal restores && npm run bench -- failover"],
  ["faults", "npm run suite -- faults --once"],
  ["votes", "npm run suite -- faults --votes --once"],
  ["healing", "npm run suite -- healing"],
  ["crowd", "npm run suite -- crowd"],
  ["stores", "npm run suite -- stores"],
  ["generated", "COATCHECK_TEST_STEPS=100000 npm test -- express-session/generated"],
  ["model", "npm run suite -- model"],
  ["parsers", "npm run suite -- parsers"],
  ["schedules", "npm run suite -- schedules"],
  // All mutants take hours. CI runs their tests on the unmodified source.
  ["mutants", `npm run suite -- mutants --touched ${LATEST_RELEASE} --green --minutes 90`],
]);

const SEED = process.env["COATCHECK_TEST_SEED"] ?? String(randomInt(1, 2 ** 31));
const SCALE = process.env["COATCHECK_TEST_SCALE"] ?? "full";

process.exitCode = await main(process.argv.slice(2));

async function main(args: readonly string[]): Promise<number> {
  const names = args.filter((name) => name !== "--record");
  const unknown = names.find((name) => ![...PARTS.keys()].some((part) => selects(name, part)));
  if (unknown !== undefined) return printUsage(unknown);
  const commit = args.includes("--record") ? testedCommit() : undefined;
  const parts = [...PARTS].filter(
    ([part]) => names.length === 0 || names.some((name) => selects(name, part)),
  );
  const failed: string[] = [];
  for (const [part, command] of parts) {
    console.log(`\n== ${part}, seed ${SEED}`);
    const startMs = performance.now();
    const { passed, output } = await run(command);
    if (!passed) failed.push(part);
    if (commit === undefined) continue;
    await saveRecord(part, {
      passed,
      ...summarize(output),
      commit,
      day: new Date().toISOString().slice(0, 10),
      minutes: Math.ceil((performance.now() - startMs) / 60_000),
      node: process.versions.node,
      scale: SCALE,
      seed: SEED,
    });
  }
  console.log(`\n${parts.length - failed.length} passed, ${failed.length} failed`);
  if (failed.length === 0) return 0;
  console.log(
    `To reproduce: COATCHECK_TEST_SEED=${SEED} npm run suite -- long ${failed.join(" ")}`,
  );
  return 1;
}

/** "servers" selects every part whose name starts with "servers/". */
function selects(name: string, part: string): boolean {
  return part === name || part.startsWith(`${name}/`);
}

function printUsage(argument: string): number {
  if (argument !== "--help") console.error(`Unknown part "${argument}".`);
  console.error("Usage: npm run suite -- long [--record] [part…]");
  console.error(`Parts: ${[...PARTS.keys()].join(", ")}`);
  console.error("docs/internals/long-runs.md describes them.");
  return argument === "--help" ? 0 : 2;
}

/** Returns the commit of the working tree. Only the records may differ from it. */
function testedCommit(): string {
  const changes = git("status", "--porcelain", "--", `:!${RECORDS_FILE}`);
  if (changes === "") return git("rev-parse", "--short=8", "HEAD");
  console.error(`A record names its commit, so commit these changes first:\n${changes}`);
  process.exit(2);
}

function git(...args: string[]): string {
  return execFileSync("git", args, { cwd: ROOT, encoding: "utf8" }).trimEnd();
}

/** Runs a shell command, and both shows and returns its standard output. */
async function run(command: string): Promise<{ passed: boolean; output: string }> {
  const env = { ...process.env, COATCHECK_TEST_SCALE: SCALE, COATCHECK_TEST_SEED: SEED };
  const child = spawn(command, {
    shell: true,
    cwd: ROOT,
    env,
    stdio: ["inherit", "pipe", "inherit"],
  });
  let output = "";
  child.stdout.setEncoding("utf8").on("data", (text: string) => (output += text));
  child.stdout.pipe(process.stdout, { end: false });
  await once(child, "close");
  return { passed: child.exitCode === 0, output };
}
