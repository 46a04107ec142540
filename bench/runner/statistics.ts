import { percentile } from "#server/cli/load/latencies.ts";

import type { Figure, Target } from "./scenario.ts";

export { percentile };

/** Consecutive readings are correlated, so the fit uses the means of this many blocks. */
const BLOCKS = 8;
/** Student's t for a one-sided 95 % and the 6 degrees of freedom that a line through 8 means has. */
const STUDENT_T = 1.943;

interface Point {
  readonly x: number;
  readonly y: number;
}

/** Fits a line to at least 8 readings in order. Returns its slope, and the upper 95 % bound of that. */
export function fitSlope(points: readonly Point[]): { slope: number; upper: number } {
  const size = points.length / BLOCKS;
  const means = Array.from({ length: BLOCKS }, (_none, block) =>
    meanOf(points.slice(Math.round(block * size), Math.round((block + 1) * size))),
  );
  const centre = meanOf(means);
  const offsets = means.map(({ x, y }) => ({ x: x - centre.x, y: y - centre.y }));
  const spread = sumOf(offsets, ({ x }) => x * x);
  const slope = sumOf(offsets, ({ x, y }) => x * y) / spread;
  const variance = sumOf(offsets, ({ x, y }) => (y - slope * x) ** 2) / (BLOCKS - 2);
  return { slope, upper: slope + STUDENT_T * Math.sqrt(variance / spread) };
}

function meanOf(points: readonly Point[]): Point {
  const { length } = points;
  return { x: sumOf(points, ({ x }) => x) / length, y: sumOf(points, ({ y }) => y) / length };
}

function sumOf(points: readonly Point[], term: (point: Point) => number): number {
  return points.reduce((sum, point) => sum + term(point), 0);
}

/** Interpolates the first x at which a line through the points reaches `y`. NaN if it never does. */
export function crossing(points: readonly Point[], y: number): number {
  const at = points.findIndex((point) => point.y >= y);
  const [from, to] = [points[at - 1], points[at]];
  if (from === undefined || to === undefined) return to?.x ?? NaN;
  return from.x + ((to.x - from.x) * (y - from.y)) / (to.y - from.y);
}

/** Returns NaN for an empty list. */
export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  return ((sorted[(sorted.length - 1) >> 1] ?? NaN) + (sorted[sorted.length >> 1] ?? NaN)) / 2;
}

/**
 * Divides two figures round by round, so that a slow moment of the machine cancels out. Without a
 * bound that says otherwise, it is better in the same direction as its numerator.
 */
export function ratio(
  name: string,
  [numerator, denominator]: readonly [Figure, Figure],
  target?: Target,
): Figure {
  if (numerator.samples.length !== denominator.samples.length) {
    throw new Error(
      `Cannot divide ${numerator.name} by ${denominator.name}: their rounds differ in number`,
    );
  }
  let { better } = numerator;
  if (target?.atLeast !== undefined) better = "higher";
  if (target?.atMost !== undefined) better = "lower";
  const samples = numerator.samples.map(
    (value, round) => value / (denominator.samples[round] ?? NaN),
  );
  return { name, unit: "×", better, samples, ...(target && { target }) };
}

/**
 * A distribution-free 95 % confidence interval of the median. With fewer than eight values, it is
 * their whole range, and the confidence is lower.
 */
export function medianRange(values: readonly number[]): { low: number; high: number } {
  const sorted = values.toSorted((a, b) => a - b);
  const cut = Math.max(0, Math.floor((sorted.length - 1.96 * Math.sqrt(sorted.length)) / 2));
  return { low: sorted[cut] ?? NaN, high: sorted.at(-1 - cut) ?? NaN };
}

/** A figure for which lower is better. */
export function cost(name: string, unit: string, samples: readonly number[]): Figure {
  return { name, unit, better: "lower", samples };
}

/** A count, which is shown exactly instead of with three significant digits. */
export function count(name: string, value: number, better: Figure["better"] = "lower"): Figure {
  return { name, unit: "", better, samples: [value], text: value.toLocaleString("en-US") };
}

/** A result that is not a number. */
export function text(name: string, value: string): Figure {
  return { ...cost(name, "", [0]), text: value };
}

/** A percentile of each round's times, which are in ms. */
export function latency(
  name: string,
  rounds: readonly (readonly number[])[],
  percent: number,
): Figure {
  const samples = rounds.map((times) => percentile(times, percent));
  return cost(`${name}, p${percent}`, "ms", samples);
}

export function prefixed(prefix: string, figures: readonly Figure[]): Figure[] {
  return figures.map((figure) => ({ ...figure, name: `${prefix}, ${figure.name}` }));
}
