import { fork } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readdirSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";

import ora from "ora";

import { runCommand } from "./core/command.js";
import { findScenarios, loadScenario } from "./core/run-scenario.js";
import type { Order, Word } from "./core/scenario-process.js";
import { compare } from "./report/compare.js";
import { formatFigure, formatVerdict } from "./report/format.js";
import { summarizeProfiles } from "./report/profile.js";
import { circumstances, readResults, recordResult, type Result } from "./report/results.js";
import { writeReport } from "./report/write-report.js";

const USAGE = `Usage: npm run bench -- [scenario or group]... [options]

  --quick          only show that the scenarios work; the figures mean nothing
  --profile        write a CPU profile of each replica, and its top self times as text
  --out FOLDER     the results to update (bench/results/full, quick or profiled)
  --report         run nothing, and write the report and the plots again
  --compare A B    run nothing, and say what moved from the full runs in folder A to those in B
`;

await runCommand(async () => {
  const flag = { type: "boolean", default: false } as const;
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      quick: flag,
      profile: flag,
      report: flag,
      compare: flag,
      help: flag,
      out: { type: "string" },
    },
  });
  if (values.help) {
    console.log(USAGE);
    for (const name of findScenarios([]))
      console.log(`  ${name.padEnd(20)} ${(await loadScenario(name)).question}`);
    return true;
  }
  if (values.compare) {
    const empty = positionals.find((each) => Object.keys(readResults(each)).length === 0);
    if (empty !== undefined) throw new Error(`Cannot compare ${empty}: it has no results`);
    const [before, after] = positionals.map(readResults);
    if (!before || !after) throw new Error("--compare needs two folders");
    const { lines, regressions } = compare(before, after);
    console.log(lines.join("\n"));
    return regressions === 0;
  }

  const { quick, profile } = values;
  const mode = quick ? "quick" : profile ? "profiled" : "full";
  const folder = values.out ?? `bench/results/${mode}`;
  const names = values.report ? [] : findScenarios(positionals);
  prepareFolder(folder, mode);
  const failed: string[] = [];
  for (const [index, name] of names.entries()) {
    const profileFolder = profile ? resolve(folder, "profiles", name) : undefined;
    const result = await attempt(
      { name, quick, profileFolder },
      mode,
      `[${index + 1}/${names.length}] ${name}`,
    );
    if (result.failure !== undefined) failed.push(name);
    await writeReport(folder, recordResult(folder, name, result));
  }
  if (values.report) await writeReport(folder, readResults(folder));
  console.log(`The report is ${join(folder, "README.md")}`);
  if (failed.length > 0) console.log(`Failed: ${failed.join(", ")}`);
  return failed.length === 0;
});

/** Refuses a folder in which the run would overwrite other files, or results of another kind. */
function prepareFolder(folder: string, mode: Result["mode"]): void {
  mkdirSync(folder, { recursive: true });
  const files = readdirSync(folder).filter((file) => file !== "profiles");
  if (files.length > 0 && !files.includes("results.json")) {
    throw new Error(`Cannot write to ${folder}: it has files, but no results.json`);
  }
  if (Object.values(readResults(folder)).some((result) => result.mode !== mode)) {
    throw new Error(`Cannot write a ${mode} run to ${folder}: it has results of another kind`);
  }
}

/** Runs a scenario in a process of its own, so that its heap and its crash are its own too. */
async function attempt(order: Order, mode: Result["mode"], title: string): Promise<Result> {
  const { profileFolder } = order;
  if (profileFolder !== undefined) {
    rmSync(profileFolder, { recursive: true, force: true });
    mkdirSync(profileFolder, { recursive: true });
  }
  const startMs = performance.now();
  let result: Result = { question: "", mode, ...circumstances(), seconds: 0, figures: [] };
  const spinner = ora({ text: title, interval: 500, discardStdin: false }).start();
  const child = fork(
    new URL("core/scenario-process.ts", import.meta.url),
    [JSON.stringify(order)],
    { serialization: "advanced" },
  );
  child.on("message", ({ progress, ...rest }: Word) => {
    result = { ...result, ...rest };
    if (progress === undefined || spinner.text === `${title}: ${progress}`) return;
    spinner.text = `${title}: ${progress}`;
    if (!spinner.isSpinning && !order.quick) console.error(spinner.text);
  });
  await once(child, "close");
  const seconds = Math.round((performance.now() - startMs) / 1000);
  if (child.exitCode !== 0) {
    const failure =
      result.failure ?? `Its process ended with ${child.signalCode ?? String(child.exitCode)}`;
    spinner.fail(`${title}: ${failure}`);
    return { ...result, seconds, failure };
  }
  spinner.succeed(`${title}, ${seconds} s`);
  for (const figure of order.quick ? [] : result.figures) {
    console.log(
      `  ${figure.name}: ${formatFigure(figure)}  ${mode === "full" ? formatVerdict(figure) : ""}`.trimEnd(),
    );
  }
  if (profileFolder !== undefined) console.log(summarizeProfiles(profileFolder).join("\n"));
  return { ...result, seconds };
}
