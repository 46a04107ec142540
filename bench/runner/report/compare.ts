import type { Figure } from "../scenario.ts";
import { median, medianRange } from "../statistics.ts";
import { formatFigure } from "./format.ts";
import type { Result, Results } from "./results.ts";

/** The relative change that counts as noise. Separate runs vary more than the rounds of one run. */
const NOISE = 0.08;
/** The fewest rounds from which the noise of a figure can be estimated. */
const ROUNDS_MIN = 3;

/**
 * Lists the figures that changed beyond the noise. A regression is a scenario that failed, or a
 * ratio or target that got worse or is gone. Absolute figures move with the machine, so they are
 * only listed. Throws if the two have no full run of a scenario in common.
 */
export function compare(before: Results, after: Results): { lines: string[]; regressions: number } {
  const lines: string[] = [];
  let regressions = 0;
  let compared = 0;
  function report(line: string, isRegression = false): void {
    lines.push(isRegression ? `REGRESSION ${line}` : line);
    if (isRegression) regressions += 1;
  }
  function compareScenario(name: string, old: Result, now: Result): void {
    if (old.machine !== now.machine)
      report(`${name}: the two runs differ in hardware, Node version or Redis version`);
    for (const oldFigure of old.figures) {
      const figure = now.figures.find((each) => each.name === oldFigure.name);
      const verdict = figure === undefined ? "gone" : classifyChange(oldFigure, figure);
      compared += 1;
      if (verdict === undefined) continue;
      const isChecked = oldFigure.unit === "×" || oldFigure.target !== undefined;
      const values = `${formatFigure(oldFigure)} → ${figure === undefined ? "nothing" : formatFigure(figure)}`;
      report(
        `${name}: ${oldFigure.name}: ${verdict}, ${values}`,
        isChecked && ["worse", "gone"].includes(verdict),
      );
    }
  }
  for (const name of Object.keys({ ...before, ...after })) {
    const [old, now] = [before[name], after[name]];
    if ((now?.failure ?? now?.violations?.[0]) !== undefined)
      report(`${name}: the scenario failed`, true);
    else if (old?.mode === "full" && now?.mode === "full") compareScenario(name, old, now);
    else report(`${name}: not compared, because one directory has no full run of it`);
  }
  if (compared + regressions === 0)
    throw new Error(
      "Nothing to compare: the two directories have no full run of the same scenario. Runs with --quick or --profile are not compared",
    );
  return {
    lines: [...lines, `Figures compared: ${compared}. Regressions: ${regressions}.`],
    regressions,
  };
}

function classifyChange(
  oldFigure: Figure,
  now: Figure,
): "better" | "worse" | "too few rounds to tell" | undefined {
  const change = median(now.samples) - median(oldFigure.samples);
  if (Math.abs(change) <= NOISE * Math.abs(median(oldFigure.samples))) return undefined;
  if (Math.min(oldFigure.samples.length, now.samples.length) < ROUNDS_MIN)
    return "too few rounds to tell";
  const [old, fresh] = [medianRange(oldFigure.samples), medianRange(now.samples)];
  if (fresh.low <= old.high && old.low <= fresh.high) return undefined;
  return now.better === (change > 0 ? "higher" : "lower") ? "better" : "worse";
}
