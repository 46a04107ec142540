import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { ROOT } from "../../test/kit/process/child.ts";
import type { Bench, Findings, Scenario } from "./scenario.ts";

const FOLDER = `${ROOT}bench/scenarios`;

/** Lists the scenarios that match a group, a name or `group/name`. Without filters, lists all. */
export function findScenarios(filters: readonly string[]): string[] {
  const all = readdirSync(FOLDER, { recursive: true, encoding: "utf8" })
    .filter((path) => path.endsWith(".ts"))
    .map((path) => path.slice(0, -".ts".length))
    .sort();
  const matches = filters.flatMap((filter) => {
    const found = all.filter((name) => name === filter || name.split("/").includes(filter));
    if (found.length === 0)
      throw new Error(
        `Unknown scenario or group "${filter}". Valid scenarios: ${all.join(", ")}. --help lists their parts`,
      );
    return found;
  });
  return filters.length === 0 ? all : [...new Set(matches)];
}

/** Loads a scenario by its `group/name`. */
export async function loadScenario(name: string): Promise<Scenario> {
  const { scenario } = (await import(`${FOLDER}/${name}.ts`)) as { scenario?: Scenario };
  if (scenario === undefined)
    throw new Error(`bench/scenarios/${name}.ts does not export "scenario"`);
  return scenario;
}

/** Runs a scenario and cleans up after it. Throws if it fails or a figure is not a number. */
export async function runScenario(
  scenario: Scenario,
  options: Omit<Bench, "folder" | "defer">,
): Promise<Findings> {
  const folder = mkdtempSync(join(tmpdir(), "coatcheck-bench-"));
  function removeFolder(): void {
    rmSync(folder, { recursive: true, force: true });
  }
  process.once("exit", removeFolder);
  try {
    const findings = await withCleanUp({ ...options, folder }, (bench) => scenario.run(bench));
    // The rounds of a quick run may be shorter than a tick of CPU time.
    const broken = findings.figures.find(
      ({ samples }) => samples.length === 0 || !(options.quick || samples.every(Number.isFinite)),
    );
    if (broken)
      throw new Error(
        `The figure "${broken.name}" needs a finite value for each round, but has [${broken.samples.join(", ")}]`,
      );
    return findings;
  } finally {
    removeFolder();
    process.off("exit", removeFolder);
  }
}

/** Runs `work`, and then the steps that it has deferred, so that its processes end with it. */
export async function withCleanUp<Result>(
  bench: Omit<Bench, "defer">,
  work: (bench: Bench) => Promise<Result>,
): Promise<Result> {
  const cleanUps: (() => unknown)[] = [];
  try {
    return await work({ ...bench, defer: (step) => cleanUps.unshift(step) });
  } finally {
    for (const step of cleanUps) await Promise.resolve().then(step).catch(console.error);
  }
}

/** Replaces each of the sizes by the option of the same name, if that was given. */
export function withOptions<Name extends string>(
  { options }: Pick<Bench, "options">,
  sizes: Readonly<Record<Name, number>>,
): Record<Name, number> {
  const result: Record<Name, number> = { ...sizes };
  for (const name of Object.keys(sizes) as Name[]) {
    if (options[name] === undefined) continue;
    result[name] = Number(options[name]);
    assert(result[name] > 0, `--${name} needs a positive number`);
  }
  return result;
}
