import { type Randomness, systemRandomness } from "#client/base/random.ts";

import { seededRandom } from "./seeded-random.ts";

let seeds: (() => number) | undefined;

/** Restarts the sequence of seeds, so that a test's clients do not depend on earlier tests. */
export function seedSdks(seed: number): void {
  seeds = seededRandom(seed);
}

/**
 * Returns the randomness for one more SDK client. Its jitter is seeded after `seedSdks`, which a
 * benchmark does not call, because its processes would act in step. Request ids stay random, or the
 * authority would take one test's call for a retry of another's.
 */
export function sdkRandomness(): Randomness {
  if (seeds === undefined) return systemRandomness;
  return { ...systemRandomness, fraction: seededRandom(seeds() * 2 ** 32) };
}
