/*
 * Counts durations into histograms, on the hot path.
 *
 * The OpenTelemetry SDK's histogram takes 0.8 µs per measurement, mostly to hash the labels. With
 * two measurements per call, that is more than encoding a validation response. Here the labels are
 * the keys of two nested maps with a fixed set of keys, so a measurement costs two lookups and a
 * few additions, or 0.02 µs. The exporter receives the finished buckets.
 */

/** Upper bounds of the buckets in seconds, chosen for validations that take about a millisecond. */
export const DURATION_BUCKETS: readonly number[] = [
  0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
];

/** The durations of one pair of labels. */
export interface DurationSeries {
  readonly firstLabel: string;
  readonly secondLabel: string;
  /** Non-cumulative counts: one per bound in `DURATION_BUCKETS`, and one for longer durations. */
  readonly buckets: readonly number[];
  readonly count: number;
  readonly sumSeconds: number;
}

class Series {
  readonly buckets: number[] = Array.from({ length: DURATION_BUCKETS.length + 1 }, () => 0);
  count = 0;
  sumSeconds = 0;

  add(seconds: number): void {
    let bucket = 0;
    for (const bound of DURATION_BUCKETS) {
      if (seconds <= bound) break;
      bucket += 1;
    }
    this.buckets[bucket] = (this.buckets[bucket] ?? 0) + 1;
    this.count += 1;
    this.sumSeconds += seconds;
  }
}

/**
 * Counts durations by two labels. Each label must come from a fixed set, and must never be an id.
 */
export class Durations {
  readonly #series = new Map<string, Map<string, Series>>();

  add(firstLabel: string, secondLabel: string, durationMs: number): void {
    let bySecond = this.#series.get(firstLabel);
    if (bySecond === undefined) {
      bySecond = new Map();
      this.#series.set(firstLabel, bySecond);
    }
    let series = bySecond.get(secondLabel);
    if (series === undefined) {
      series = new Series();
      bySecond.set(secondLabel, series);
    }
    series.add(durationMs / 1000);
  }

  /** Returns a copy of everything counted so far. */
  read(): readonly DurationSeries[] {
    return [...this.#series].flatMap(([firstLabel, bySecond]) =>
      [...bySecond].map(([secondLabel, { buckets, count, sumSeconds }]) => ({
        firstLabel,
        secondLabel,
        buckets: [...buckets],
        count,
        sumSeconds,
      })),
    );
  }
}
