import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { availableParallelism, cpus, loadavg, totalmem } from "node:os";
import { join } from "node:path";

import { ROOT } from "../../../test/kit/process/child.ts";
import { REDIS_PROGRAM } from "../../../test/kit/redis/program.ts";
import type { Figure, Findings } from "../scenario.ts";
import { median } from "../statistics.ts";

/** Each scenario has its own metadata, because each can be run again alone. */
interface RunMetadata {
  readonly date: string;
  readonly commit: string;
  readonly machine: string;
  /** The load average over the minute before the run. */
  readonly loadAverage: number;
}

export interface Result extends Findings, RunMetadata {
  readonly question: string;
  /** Only the figures of a full run mean anything. */
  readonly mode: "full" | "quick" | "profiled";
  readonly seconds: number;
  /** The parts and options on the command line, if any. */
  readonly args?: string;
  /** Why the latest attempt failed. The other fields then describe the previous run, if any. */
  readonly failure?: string;
}

/** The content of `results.json`: results by `group/name`. */
export type Results = Readonly<Record<string, Result>>;

/** A figure in the published results. Its `range` is the lowest and highest of several rounds. */
interface Summary extends Omit<Figure, "samples"> {
  readonly median: number;
  readonly range?: readonly [number, number];
  readonly rounds?: number;
}

type Stored = Omit<Result, "figures"> & { readonly figures: readonly (Figure | Summary)[] };

/** Reads the results in a folder. A summary's samples are its lowest, median and highest round. */
export function readResults(folder: string): Results {
  const entries = Object.entries(readStored(folder)).map(
    ([name, result]) => [name, { ...result, figures: result.figures.map(expand) }] as const,
  );
  return Object.fromEntries(entries);
}

/**
 * Saves one result in `results.json` and returns all results. If the run failed, the scenario's
 * earlier figures are retained.
 */
export function recordResult(folder: string, name: string, result: Stored): Results {
  const earlier = readStored(folder);
  const { failure } = result;
  const entry = failure === undefined ? result : { ...result, ...earlier[name], failure };
  const entries = Object.entries({ ...earlier, [name]: entry });
  const results = Object.fromEntries(entries.sort(([a], [b]) => a.localeCompare(b)));
  // Each figure and plot takes one line.
  const json = JSON.stringify(results, undefined, 1).replaceAll(
    /(?<=^ {3})\{$.*?^ {3}\}/gms,
    (item) => JSON.stringify(JSON.parse(item)),
  );
  const path = join(folder, "results.json");
  writeFileSync(`${path}.new`, `${json}\n`);
  renameSync(`${path}.new`, path);
  return readResults(folder);
}

function readStored(folder: string): Readonly<Record<string, Stored>> {
  const path = join(folder, "results.json");
  const json = existsSync(path) ? readFileSync(path, "utf8") : "{}";
  return JSON.parse(json, (_key, value: unknown) => value ?? NaN) as Record<string, Stored>;
}

/** Replaces the rounds of each figure with their median and range. */
export function withoutRounds(result: Result): Stored {
  return { ...result, figures: result.figures.map(summarize) };
}

function summarize({ samples, ...figure }: Figure): Summary {
  const range = [shorten(Math.min(...samples)), shorten(Math.max(...samples))] as const;
  const rounds = samples.length;
  return { ...figure, median: shorten(median(samples)), ...(rounds > 1 && { range, rounds }) };
}

function shorten(value: number): number {
  return Number.isInteger(value) ? value : Number(value.toPrecision(6));
}

function expand(figure: Figure | Summary): Figure {
  if ("samples" in figure) return figure;
  const { median: middle, range, rounds } = figure;
  if (range === undefined) return { ...figure, samples: [middle] };
  return { ...figure, samples: rounds === 2 ? range : [range[0], middle, range[1]] };
}

/** Returns a reader of a scenario's medians. Throws unless its full run succeeded. */
export function mediansOf(results: Results, scenario: string): (name: string) => number {
  const figureOf = figuresOf(results, scenario);
  return (name) => median(figureOf(name).samples);
}

/** Returns a reader of a scenario's figures. Throws unless its full run succeeded. */
export function figuresOf(results: Results, scenario: string): (name: string) => Figure {
  const result = results[scenario];
  if (result?.mode !== "full" || result.failure !== undefined) {
    throw new Error(
      `The results have no successful full run of ${scenario}. Run: npm run bench -- ${scenario}`,
    );
  }
  return (name) => {
    const figure = result.figures.find((each) => each.name === name);
    if (figure === undefined) throw new Error(`${scenario} has no figure "${name}"`);
    return figure;
  };
}

export function runMetadata(): RunMetadata {
  const commit = outputOf("git", "rev-parse", "--short", "HEAD") ?? "unknown";
  const changes = outputOf("git", "status", "--porcelain", "--", ":!bench/results", ":!*.md") ?? "";
  const redis =
    outputOf(REDIS_PROGRAM, "--version")?.replace(/ server v=(\S+).*/, " $1") ?? "no Redis";
  const hardware = `${availableParallelism()} cores of ${cpus()[0]?.model ?? "unknown"}, ${Math.round(totalmem() / 2 ** 30)} GiB`;
  return {
    date: new Date().toISOString(),
    commit: changes === "" ? commit : `${commit} with changes`,
    machine: `${hardware}, ${process.platform}, Node ${process.versions.node}, ${redis}`,
    loadAverage: loadavg()[0] ?? NaN,
  };
}

function outputOf(command: string, ...args: string[]): string | undefined {
  const { status, stdout } = spawnSync(command, args, { cwd: ROOT, encoding: "utf8" });
  return status === 0 ? stdout.trim() : undefined;
}
