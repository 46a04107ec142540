import type { Figure } from "../runner/scenario.js";
import { percentile } from "../runner/statistics.js";

/** A figure of which less is better. */
export function cost(name: string, unit: string, samples: readonly number[]): Figure {
  return { name, unit, better: "lower", samples };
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
