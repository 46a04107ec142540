import type { Figure, Target } from "./scenario.js";

/** The middle value, or the mean of the two middle ones. NaN of none. */
export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  return ((sorted[(sorted.length - 1) >> 1] ?? NaN) + (sorted[sorted.length >> 1] ?? NaN)) / 2;
}

/** The least value that `percent` (0 to 100) of the values do not exceed. NaN of none. */
export function percentile(values: ArrayLike<number>, percent: number): number {
  const sorted = Float64Array.from(values).sort();
  return sorted[Math.max(0, Math.ceil((percent * sorted.length) / 100) - 1)] ?? NaN;
}

/**
 * Divides two figures round by round, so that a slow moment of the machine cancels out. Without a
 * bound that says otherwise, it is better in the same direction as its numerator.
 */
export function ratio(
  name: string,
  [over, under]: readonly [Figure, Figure],
  target?: Target,
): Figure {
  if (over.samples.length !== under.samples.length) {
    throw new Error(`Cannot divide ${over.name} by ${under.name}: their rounds differ in number`);
  }
  let { better } = over;
  if (target?.atLeast !== undefined) better = "higher";
  if (target?.atMost !== undefined) better = "lower";
  const samples = over.samples.map((value, round) => value / (under.samples[round] ?? NaN));
  return { name, unit: "×", better, samples, ...(target && { target }) };
}

/**
 * The range that holds the true median with about 95 % confidence, by ranks and so for any
 * distribution. Below eight values it is all of their range, and less sure.
 */
export function medianRange(values: readonly number[]): { low: number; high: number } {
  const sorted = values.toSorted((a, b) => a - b);
  const cut = Math.max(0, Math.floor((sorted.length - 1.96 * Math.sqrt(sorted.length)) / 2));
  return { low: sorted[cut] ?? NaN, high: sorted.at(-1 - cut) ?? NaN };
}
