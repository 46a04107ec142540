import { readFileSync } from "node:fs";
import { join } from "node:path";

import { ROOT } from "../process/child.ts";

export interface MetricRow {
  readonly name: string;
  readonly kind: string;
  readonly unit: string;
  readonly labels: readonly string[];
  readonly meaning: string;
}

/** The rows of the table in one section of the metrics reference. */
export function readMetricTable(section: string): MetricRow[] {
  const page = readFileSync(join(ROOT, "docs/reference/metrics.md"), "utf8");
  const lines = (page.split(`\n## ${section}\n`)[1] ?? "").split("\n");
  const header = lines.findIndex((line) => /^\| Metric +\| Kind +\| Unit /.test(line));
  const rows = lines.slice(header + 2);
  const end = rows.findIndex((line) => !line.startsWith("|"));
  return (header < 0 ? [] : rows.slice(0, end < 0 ? undefined : end)).map((line) => {
    const [name = "", kind = "", unit = "", labels = "", meaning = ""] = line
      .split("|")
      .slice(1)
      .map((cell) => cell.trim());
    return {
      name: plain(name),
      kind,
      unit: plain(unit),
      labels: labels === "" ? [] : labels.split(",").map((label) => plain(label.trim())),
      meaning,
    };
  });
}

function plain(code: string): string {
  return code.replaceAll("`", "");
}
