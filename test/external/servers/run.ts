// Runs the tests of test/store on each server in binaries.ts, and prints a table.
//
//   npm run suite -- servers valkey-9                   on one server
//   npm run suite -- servers valkey-9 redis/sentinel    only the files with that in their path
//   npm run --silent suite -- servers --path valkey-9   installs it and prints its path

import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { availableParallelism, tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";

import { ROOT } from "../../kit/process/child.ts";
import { print } from "../../kit/process/print.ts";
import { productOfProgram } from "../../kit/redis/program.ts";
import { installServer, SERVERS } from "./binaries.ts";

/** The counts of Vitest's report. A file that does not load is in none of them. */
interface VitestReport {
  readonly success: boolean;
  readonly numPassedTests: number;
  readonly numFailedTests: number;
  readonly numPendingTests: number;
}

const COLUMNS = ["server", "version", "passed", "failed", "skipped"];

const { values, positionals } = parseArgs({
  options: { path: { type: "string" } },
  allowPositionals: true,
});
process.exitCode = values.path === undefined ? testAll(positionals) : printPath(values.path);

function printPath(name: string): number {
  const path = tryInstall(name);
  if (path !== undefined) print(path);
  return path === undefined ? 1 : 0;
}

function testAll(words: readonly string[]): number {
  const chosen = words.filter((word) => word in SERVERS);
  const files = words.filter((word) => !(word in SERVERS));
  const rows = (chosen.length === 0 ? Object.keys(SERVERS) : chosen).map((name) =>
    testOn(name, files),
  );
  print(`\n${[COLUMNS, ...rows.map(({ cells }) => cells)].map(formatRow).join("\n")}`);
  return rows.every(({ hasPassed }) => hasPassed) ? 0 : 1;
}

/** Runs the tests on one server. A server that cannot be installed fails the run. */
function testOn(name: string, files: readonly string[]): { hasPassed: boolean; cells: string[] } {
  const server = tryInstall(name);
  const product = server === undefined ? undefined : productOfProgram(server);
  if (server === undefined || product === undefined) {
    return { hasPassed: false, cells: [name, "could not be installed"] };
  }
  const { success, ...counts } = runTests(server, files);
  const cells = [counts.numPassedTests, counts.numFailedTests, counts.numPendingTests].map(String);
  // A file did not load, or an error was thrown outside the tests.
  if (!success && counts.numFailedTests === 0) cells.push("and an error outside of them");
  return { hasPassed: success, cells: [product.name, product.version, ...cells] };
}

function runTests(server: string, files: readonly string[]): VitestReport {
  const folder = mkdtempSync(join(tmpdir(), "coatcheck-servers-"));
  const report = join(folder, "report.json");
  // Fewer workers than the other suites have, so that the cores are not saturated.
  const options = ["--mode=servers", `--maxWorkers=${availableParallelism()}`];
  const reporters = ["--reporter=default", "--reporter=json"];
  const args = ["run", "--config=test/vitest.config.ts", ...options, ...reporters];
  try {
    const { status } = spawnSync(
      process.execPath,
      ["node_modules/vitest/vitest.mjs", ...args, `--outputFile.json=${report}`, ...files],
      {
        cwd: ROOT,
        env: {
          ...process.env,
          COATCHECK_TEST_REDIS_SERVER: server,
          COATCHECK_TEST_REDIS_URL: "",
        },
        stdio: ["ignore", "inherit", "inherit"],
      },
    );
    const counts = JSON.parse(readFileSync(report, "utf8")) as VitestReport;
    return { ...counts, success: status === 0 };
  } finally {
    rmSync(folder, { recursive: true });
  }
}

function tryInstall(name: string): string | undefined {
  const server = SERVERS[name];
  if (server === undefined) {
    process.stderr.write(`There is no ${name}: ${Object.keys(SERVERS).join(", ")}\n`);
    return undefined;
  }
  try {
    return installServer(server);
  } catch (error) {
    const reason = error instanceof Error ? error.message.split("\n", 1).join("") : String(error);
    process.stderr.write(`Cannot get ${name}: ${reason}\n`);
    return undefined;
  }
}

function formatRow(cells: readonly string[]): string {
  return cells
    .map((cell) => cell.padEnd(9))
    .join(" ")
    .trimEnd();
}
