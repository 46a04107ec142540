import type { GhzReport } from "./ghz.ts";

type Calls = GhzReport["calls"];

/** Returns the nearest-rank percentile, or NaN if there are no values. */
export function percentile(values: ArrayLike<number>, percent: number): number {
  const sorted = Float64Array.from(values).sort();
  return sorted[Math.max(0, Math.ceil((percent * sorted.length) / 100) - 1)] ?? NaN;
}

/** Returns a latency percentile of the successful calls, in ms, or NaN if none succeeded. */
export function latencyOf(calls: Calls, percent: number): number {
  return percentile(
    calls.filter(({ isOk }) => isOk).map(({ latencyMs }) => latencyMs),
    percent,
  );
}

/** Groups calls by the second in which they began: ghz itself reports all steps as one. */
export function bySecond(calls: Calls): Calls[] {
  const firstMs = calls.reduce((least, { startMs }) => Math.min(least, startMs), Infinity);
  const seconds: (Calls[number][] | undefined)[] = [];
  for (const each of calls)
    (seconds[Math.floor((each.startMs - firstMs) / 1000)] ??= []).push(each);
  return Array.from(seconds, (second) => second ?? []);
}
