/** The units that `formatDuration` uses, from largest to smallest, with their lengths in ms. */
const UNITS = [
  ["d", 86_400_000],
  ["h", 3_600_000],
  ["m", 60_000],
  ["s", 1000],
  ["ms", 1],
] as const;

/** Every accepted spelling of a unit, in lower case, with its length in ms. */
const SPELLINGS: readonly (readonly [RegExp, number])[] = [
  [/^(?:w|weeks?)$/, 604_800_000],
  [/^(?:d|days?)$/, 86_400_000],
  [/^(?:h|hrs?|hours?)$/, 3_600_000],
  [/^(?:m|mins?|minutes?)$/, 60_000],
  [/^(?:s|secs?|seconds?)$/, 1000],
  [/^(?:ms|msecs?|millis|milliseconds?)$/, 1],
];
const TERM = /(\d{1,9}(?:\.\d{1,9})?)\s?([a-z]+)\s?/giy;
/** Matches an ISO 8601 duration that has no years or months. */
const ISO = /^P(\d+W)?(\d+D)?(?:T(\d+H)?(\d+M)?([\d.]+S)?)?$/i;
const LENGTH_MAX = 100;

/**
 * Reads a duration such as `500ms`, `30 min`, `1h30m`, `1.5h` or `PT30M`, and returns it in ms.
 *
 * Returns NaN for any other string. That includes a number without a unit (except 0), a capital
 * `M`, which can mean months, and a fraction of a millisecond.
 */
export function parseDuration(input: string): number {
  if (input.length > LENGTH_MAX) return NaN;
  const trimmed = input.trim();
  if (trimmed === "0") return 0;
  const text = ISO.exec(trimmed)?.slice(1).join("").toLowerCase() ?? trimmed;
  let [totalMs, previousUnitMs, length] = [0, Infinity, 0];
  for (const [term, count, unit = ""] of text.matchAll(TERM)) {
    const [, unitMs = NaN] = SPELLINGS.find(([names]) => names.test(unit.toLowerCase())) ?? [];
    if (unit === "M" || !(unitMs < previousUnitMs)) return NaN;
    totalMs += Number(count) * unitMs;
    previousUnitMs = unitMs;
    length += term.length;
  }
  const wholeMs = Math.round(totalMs);
  return length > 0 && length === text.length && Math.abs(totalMs - wholeMs) < 1e-4 ? wholeMs : NaN;
}

/**
 * Formats a whole number of milliseconds in the largest unit that divides it evenly, such as `90s`
 * or `2h`. `parseDuration` accepts the result.
 */
export function formatDuration(durationMs: number): string {
  const [unit, unitMs] =
    UNITS.find(([, ms]) => durationMs >= ms && durationMs % ms === 0) ?? (["s", 1000] as const);
  return `${durationMs / unitMs}${unit}`;
}
