import type { Bench, Figure } from "./scenario.ts";
import { count } from "./statistics.ts";

/** Reads the number of trials from a flag. Throws unless it is a positive integer. */
export function trialCount(bench: Bench, flag: string, fallback: number): number {
  const trials = Number(bench.options[flag] ?? fallback);
  if (Number.isInteger(trials) && trials > 0) return trials;
  throw new RangeError(`--${flag} must be a positive integer`);
}

/** A count of failed trials. Zero failures in n trials bound the rate by 3/n, at 95% confidence. */
export function failureCount(name: string, failures: number, trials: number): Figure {
  if (failures > 0 || trials <= 3) return count(name, failures);
  return { ...count(name, 0), text: `0 (below ${(300 / trials).toFixed(2)}% at 95% confidence)` };
}
