import type { Evidence } from "./checks/evidence.js";
import { findStaleAccepts } from "./checks/staleness.js";
import type { Violation } from "./checks/violation.js";
import { episodeAt } from "./faults/fault.js";
import type { Carried, Recorded } from "./history.js";

const HEADS = ["fault", "times", "accepted after its end", "well again after", "promises broken"];

/**
 * Makes the table of a run. For each kind of fault: how often, the longest time for which a token
 * was accepted that had ended, the longest until all was well again, and how often a promise was
 * broken, of how many tokens that ended.
 */
export function tableOf(evidence: Evidence, violations: readonly Violation[]): string {
  const { episodes, trials } = evidence;
  const accepts = findStaleAccepts(evidence);
  const names = [...new Set(episodes.map(({ fault }) => fault.name))].sort();
  const rows = names.map((name) => {
    const own = episodes.filter(({ fault }) => fault.name === name);
    function isOwn(atMs: number): boolean {
      return episodeAt(episodes, atMs)?.fault.name === name;
    }
    const stale = accepts.filter(({ endedMs }) => isOwn(endedMs));
    return [
      name,
      String(own.length),
      milliseconds(stale.map(({ atMs, endedMs }) => atMs - endedMs)),
      milliseconds(own.map(({ endedMs, wellMs }) => wellMs - endedMs)),
      outOf(violations.filter(({ atMs }) => isOwn(atMs)).length, trials.filter(isOwn).length),
    ];
  });
  const widths = HEADS.map((head, column) =>
    Math.max(head.length, ...rows.map((row) => row[column]?.length ?? 0)),
  );
  return [HEADS, ...rows]
    .map((row) => row.map((cell, column) => cell.padEnd(widths[column] ?? 0)).join("  "))
    .join("\n");
}

/** Adds up how the validations of all service processes travelled. */
export function totalCarried(records: readonly Recorded[]): Carried {
  const last = new Map<string, Carried>();
  for (const record of records) if (record.kind === "carried") last.set(record.by, record);
  function total(name: keyof Carried): number {
    return [...last.values()].reduce((sum, counts) => sum + counts[name], 0);
  }
  return {
    streamed: total("streamed"),
    unary: total("unary"),
    cut: total("cut"),
    late: total("late"),
  };
}

/** Says how many of so many, and of a zero what it leaves open at 95 %: 3/n, by the rule of three. */
export function outOf(count: number, trials: number): string {
  if (count === 0 && trials === 0) return "none counted";
  const percent = Math.min(100, (3 / trials) * 100);
  const open = count === 0 ? ` (below ${String(Number(percent.toPrecision(2)))} %)` : "";
  return `${count} of ${trials}${open}`;
}

/** The longest of several times. */
function milliseconds(times: readonly number[]): string {
  return `${Math.max(0, ...times).toFixed(0)} ms`;
}
