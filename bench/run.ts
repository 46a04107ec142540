import { fork } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readdirSync, rmSync } from "node:fs";
import { resolve } from "node:path";

import ora from "ora";

import { formatSelection, helpText, parseArguments, selectionFor } from "./runner/arguments.ts";
import { runCommand } from "./runner/command.ts";
import { CAPACITY_PAGE, PAGES, writePage } from "./runner/manual/pages.ts";
import { compare } from "./runner/report/compare.ts";
import { formatFigure, formatVerdict } from "./runner/report/format.ts";
import { summarizeProfiles } from "./runner/report/profile.ts";
import {
  readResults,
  recordResult,
  type Result,
  runMetadata,
  withoutRounds,
} from "./runner/report/results.ts";
import { RECORDED, reportPath, writeReport } from "./runner/report/write-report.ts";
import { findScenarios } from "./runner/run-scenario.ts";
import type { RunRequest, RunUpdate } from "./runner/scenario-process.ts";

await runCommand(async () => {
  const { values, positionals, selection } = await parseArguments(process.argv.slice(2));
  if (values.help) {
    console.log(await helpText(findScenarios(positionals)));
    return true;
  }
  if (values.capacity) {
    await writePage(CAPACITY_PAGE, readResults(positionals[0] ?? "bench/results/full"));
    return true;
  }
  if (values.compare) {
    const empty = positionals.find((each) => Object.keys(readResults(each)).length === 0);
    if (empty !== undefined)
      throw new Error(
        `Cannot compare ${empty}: it contains no results. Save a run there with --out`,
      );
    const [before, after] = positionals.map(readResults);
    if (!before || !after)
      throw new Error(`--compare needs two directories of results, but got ${positionals.length}`);
    const { lines, regressions } = compare(before, after);
    console.log(lines.join("\n"));
    return regressions === 0;
  }

  const { quick, profile } = values;
  const mode = quick ? "quick" : profile ? "profiled" : "full";
  const folder = values.out ?? `bench/results/${mode}`;
  const names = values.report ? [] : findScenarios(positionals);
  const isRecorded = resolve(folder) === RECORDED;
  prepareFolder(folder, mode);
  const failed: string[] = [];
  for (const [index, name] of names.entries()) {
    const profileFolder = profile ? resolve(folder, "profiles", name) : undefined;
    const result = await runInChildProcess(
      { ...(await selectionFor(name, selection)), name, quick, profileFolder },
      mode,
      `[${index + 1}/${names.length}] ${name}`,
    );
    if ((result.failure ?? result.violations?.[0]) !== undefined) failed.push(name);
    const stored = isRecorded ? withoutRounds(result) : result;
    await writeReport(folder, recordResult(folder, name, stored));
  }
  if (values.report) await writeReport(folder, readResults(folder));
  console.log(`Wrote the report to ${reportPath(folder)}`);
  if (failed.length > 0) console.log(`These scenarios failed: ${failed.join(", ")}`);
  if (isRecorded) {
    for (const page of PAGES) await writePage(page, readResults(folder));
  }
  return failed.length === 0;
});

/** Creates the output directory. Throws if it has unrelated files or results of another mode. */
function prepareFolder(folder: string, mode: Result["mode"]): void {
  mkdirSync(folder, { recursive: true });
  const files = readdirSync(folder).filter((file) => file !== "profiles");
  if (files.length > 0 && !files.includes("results.json")) {
    throw new Error(
      `Cannot write results to ${folder}: it contains files but no results.json, and a run could overwrite them. Choose an empty directory with --out`,
    );
  }
  const other = Object.values(readResults(folder)).find((result) => result.mode !== mode);
  if (other !== undefined) {
    throw new Error(
      `Cannot write a ${mode} run to ${folder}: it contains the results of a ${other.mode} run. Choose another directory with --out`,
    );
  }
}

/**
 * Runs a scenario in a child process, so that its heap or a crash cannot affect other scenarios.
 */
async function runInChildProcess(
  request: RunRequest,
  mode: Result["mode"],
  title: string,
): Promise<Result> {
  const { profileFolder } = request;
  if (profileFolder !== undefined) {
    rmSync(profileFolder, { recursive: true, force: true });
    mkdirSync(profileFolder, { recursive: true });
  }
  const startMs = performance.now();
  let result: Result = { question: "", mode, ...runMetadata(), seconds: 0, figures: [] };
  const args = formatSelection(request);
  if (args !== "") result = { ...result, args };
  const spinner = ora({ text: title, interval: 500, discardStdin: false }).start();
  const child = fork(
    new URL("runner/scenario-process.ts", import.meta.url),
    [JSON.stringify(request)],
    { serialization: "advanced" },
  );
  child.on("message", ({ progress, ...rest }: RunUpdate) => {
    result = { ...result, ...rest };
    if (progress === undefined || spinner.text === `${title}: ${progress}`) return;
    spinner.text = `${title}: ${progress}`;
    if (!spinner.isSpinning && !request.quick) console.error(spinner.text);
  });
  await once(child, "close");
  const seconds = Math.round((performance.now() - startMs) / 1000);
  if (child.exitCode !== 0) {
    const failure =
      result.failure ??
      `The scenario's process ended with ${child.signalCode ?? `exit code ${String(child.exitCode)}`}`;
    process.exitCode = child.exitCode ?? 1;
    spinner.fail(`${title}: ${failure}`);
    return { ...result, seconds, failure };
  }
  const { violations = [] } = result;
  spinner[violations.length === 0 ? "succeed" : "fail"](`${title}, ${seconds} s`);
  for (const figure of request.quick ? [] : result.figures) {
    console.log(
      `  ${figure.name}: ${formatFigure(figure)}  ${mode === "full" ? formatVerdict(figure) : ""}`.trimEnd(),
    );
  }
  for (const violation of violations) console.log(`  FAILED: ${violation}`);
  if (profileFolder !== undefined) console.log(summarizeProfiles(profileFolder).join("\n"));
  return { ...result, seconds };
}
