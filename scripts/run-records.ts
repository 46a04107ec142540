// The latest recorded result of each long run.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { stripVTControlCharacters } from "node:util";

import { formatText } from "./format-text.ts";
import { ROOT } from "./run-tool.ts";

/** The file of the records, from the repository's root. */
export const RECORDS_FILE = "test/long-runs.json";

/** What one run of a part showed, and how to repeat it. */
interface RunRecord extends RunSummary {
  readonly passed: boolean;
  readonly commit: string;
  readonly day: string;
  readonly minutes: number;
  readonly node: string;
  readonly scale: string;
  readonly seed: string;
}

interface RunSummary {
  /** The totals that the run printed, such as "12 passed, 1 skipped". */
  readonly totals: readonly string[];
  /** The product and version of the Redis that the tests shared. */
  readonly redis?: string;
}

type RunRecords = Readonly<Record<string, RunRecord>>;

/** The totals of Vitest, a line that begins with "Result: ", and the totals of the other suites. */
const TOTALS =
  /^(?: *Tests +(.+) \(\d+\)|Result: (.+)|(\d+ of \d+ killed.*|\d+ passed, \d+ failed))$/gm;

/** Extracts the totals and the Redis version from the output of a run. */
export function summarize(output: string): RunSummary {
  const text = stripVTControlCharacters(output);
  const redis = /^Redis: (\w+ [\d.]+)/m.exec(text)?.[1];
  const totals = [...text.matchAll(TOTALS)].map(([, vitest, result, other = ""]) =>
    (vitest ?? result ?? other).replaceAll(" | ", ", "),
  );
  return { totals, ...(redis !== undefined && { redis }) };
}

/** Replaces the record of a part, whether the run passed or failed. */
export async function saveRecord(part: string, record: RunRecord): Promise<void> {
  const json = JSON.stringify({ ...readRecords(), [part]: record }, undefined, 2);
  writeFileSync(join(ROOT, RECORDS_FILE), await formatText(RECORDS_FILE, json));
}

function readRecords(): RunRecords {
  return JSON.parse(readFileSync(join(ROOT, RECORDS_FILE), "utf8")) as RunRecords;
}
