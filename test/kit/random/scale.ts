/** The factors of `npm test`, of `.ci/run` and the mutation tests, and of the long runs. */
const FACTORS = new Map([
  ["small", 0.025],
  ["ci", 0.25],
  ["full", 1],
]);

const text = process.env["COATCHECK_TEST_SCALE"] ?? "small";

/** The factor that applies to every repeated or generated test. */
export const SCALE = FACTORS.get(text) ?? Number(text);
if (!(SCALE > 0 && SCALE <= 1_000)) {
  throw new RangeError(
    `COATCHECK_TEST_SCALE must be small, ci, full or a factor above 0 and up to 1000, not "${text}"`,
  );
}

/**
 * Returns how often to repeat a test that runs `full` times at full scale. Do not scale a count
 * that must exceed a limit of the product.
 *
 * @param atLeast The fewest repetitions with which the test's assertions hold for any seed.
 */
export function repetitions(full: number, atLeast = 1): number {
  return Math.max(Math.round(full * SCALE), atLeast);
}
