import { execFileSync, spawnSync } from "node:child_process";

import type { Processes } from "./cpu.ts";

/** Read at import, because pinning this process would shorten the list. */
const CORES = allowedCores();

/**
 * Pins each group of processes, with all their threads, to a core of its own. A process inherits
 * the core of the process that starts it. Pins nothing if `taskset` is missing or there are too few
 * cores. Returns a sentence for the report that says where the processes ran.
 */
export function pinToCores(...groups: readonly Processes[]): string {
  if (CORES.length < groups.length) return "The processes were not pinned to cores.";
  for (const [index, group] of groups.entries()) {
    for (const pid of Object.values(group).flat()) {
      execFileSync("taskset", ["-acp", String(CORES[index]), String(pid)]);
    }
  }
  const list = new Intl.ListFormat("en-GB");
  const places = groups.map((group) => `one core for ${list.format(Object.keys(group))}`);
  return `The processes were pinned: ${places.join("; ")}.`;
}

/** Parses the list that `taskset` prints, such as `0-3,6`. */
function allowedCores(): number[] {
  const { status, stdout } = spawnSync("taskset", ["-cp", String(process.pid)], {
    encoding: "utf8",
  });
  if (status !== 0) return [];
  return [...stdout.slice(stdout.lastIndexOf(":")).matchAll(/(\d+)(?:-(\d+))?/g)].flatMap(
    ([, first, last = first]) =>
      Array.from({ length: Number(last) - Number(first) + 1 }, (_none, i) => Number(first) + i),
  );
}
