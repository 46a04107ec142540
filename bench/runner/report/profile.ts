import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import type { Profiler } from "node:inspector";
import { join } from "node:path";

const LINES = 40;

/** Writes the top self times of each CPU profile in a folder beside it, and returns these paths. */
export function summarizeProfiles(folder: string): string[] {
  return readdirSync(folder)
    .filter((file) => file.endsWith(".cpuprofile"))
    .map((file) => {
      const { nodes } = JSON.parse(readFileSync(join(folder, file), "utf8")) as Profiler.Profile;
      const busy = nodes.filter(({ callFrame }) => callFrame.functionName !== "(idle)");
      const lines = [
        "Self time as a share of the samples that were not idle, from start to exit.",
        "\nBy package or folder",
        ...top(busy, (name, path) =>
          path === "" ? name : path.replace(/\/(build\/.*|built\/.*|[^/]*)$/, ""),
        ),
        "\nBy function",
        ...top(busy, (name, path) => `${name}  ${path}`),
      ];
      const path = join(folder, file.replace(/cpuprofile$/, "txt"));
      writeFileSync(path, `${lines.join("\n")}\n`);
      return path;
    });
}

function top(
  nodes: readonly Profiler.ProfileNode[],
  keyOf: (name: string, path: string) => string,
): string[] {
  const hits = new Map<string, number>();
  let total = 0;
  for (const {
    callFrame: { functionName, url },
    hitCount = 0,
  } of nodes) {
    const path = url.replace(/^.*\/(node_modules|built-\w+)\//, "");
    const key = keyOf(functionName === "" ? "(anonymous)" : functionName, path).trim();
    hits.set(key, (hits.get(key) ?? 0) + hitCount);
    total += hitCount;
  }
  return [...hits]
    .sort(([, a], [, b]) => b - a)
    .slice(0, LINES)
    .map(([key, count]) => `${((100 * count) / total).toFixed(1).padStart(5)} %  ${key}`);
}
