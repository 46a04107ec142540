import { createHistogram, type RecordableHistogram } from "node:perf_hooks";

import { measurementsOf, type Round, type RoundResult } from "./round.ts";

/** A line of output, as an object for --json and as text. */
export type Line = readonly [row: object, text: string];

const RESULT_LABELS: Readonly<Record<RoundResult, string>> = {
  within: "within bound",
  exceeded: "exceeded bound",
  unknown: "not measured",
};

/** Describes a round that ended at `at`. The text shows only the slowest SDK process. */
export function describeRound({ result, boundMs, instances }: Round, at: Date): Line {
  const row = {
    at: at.toISOString(),
    result,
    bound_ms: boundMs,
    instances: instances.map((instance) =>
      "why" in instance
        ? { target: instance.target, why: instance.why }
        : {
            target: instance.target,
            staleness_ms: roundToTenth(instance.stalenessMs),
            latency_ms: roundToTenth(instance.latencyMs),
          },
    ),
  };
  const measurements = measurementsOf(instances).toSorted((a, b) => b.latencyMs - a.latencyMs);
  const [slowest] = measurements;
  const reasons = new Set(
    instances.flatMap((instance) =>
      "why" in instance ? [`${instance.why} (target ${instance.target})`] : [],
    ),
  );
  const details = [
    ...(slowest === undefined ? [] : [describeSlowest(slowest)]),
    ...(boundMs === undefined ? [] : [`staleness bound ${boundMs} ms`]),
    ...reasons,
  ];
  return [row, `${row.at}  ${RESULT_LABELS[result].padEnd(14)}  ${details.join("; ")}`];
}

function describeSlowest({
  target,
  stalenessMs,
  latencyMs,
  isAccepting,
}: ReturnType<typeof measurementsOf>[number]): string {
  const accepted = isAccepting ? "still accepted" : "last accepted";
  const times = `${roundToTenth(stalenessMs)} ms after the revoke call returned and ${roundToTenth(latencyMs)} ms after it was sent`;
  return `the slowest cache ${accepted} the session ${times} (target ${target})`;
}

/** Sums up the rounds of a run. */
export class Summary {
  readonly #results: Record<RoundResult, number> = { within: 0, exceeded: 0, unknown: 0 };
  readonly #staleness = createHistogram();
  readonly #latency = createHistogram();

  get results(): Readonly<Record<RoundResult, number>> {
    return this.#results;
  }

  get rounds(): number {
    return Object.values(this.#results).reduce((sum, count) => sum + count, 0);
  }

  add({ result, instances }: Round): void {
    this.#results[result] += 1;
    for (const { stalenessMs, latencyMs } of measurementsOf(instances)) {
      record(this.#staleness, stalenessMs);
      record(this.#latency, latencyMs);
    }
  }

  describe(): Line {
    const { within, exceeded, unknown } = this.#results;
    const [staleness, latency] = [this.#staleness, this.#latency].map(percentiles);
    const row = {
      rounds: this.rounds,
      ...this.#results,
      staleness_ms: staleness,
      latency_ms: latency,
    };
    const counts = `${this.rounds} rounds: ${within} within the staleness bound, ${exceeded} exceeded it, ${unknown} not measured`;
    if (staleness === undefined || latency === undefined) return [row, counts];
    const times = `${formatPercentiles(staleness)} from the revoke response; ${formatPercentiles(latency)} from the revoke request`;
    return [row, `${counts}. Revocation delay in ms: ${times}.`];
  }
}

interface Percentiles {
  readonly p50: number;
  readonly p99: number;
  readonly max: number;
}

/** Records a duration in whole microseconds. The histogram's smallest value is 1. */
function record(histogram: RecordableHistogram, durationMs: number): void {
  histogram.record(Math.max(1, Math.round(durationMs * 1000)));
}

function percentiles(histogram: RecordableHistogram): Percentiles | undefined {
  if (histogram.count === 0) return undefined;
  const [p50, p99, max] = [histogram.percentile(50), histogram.percentile(99), histogram.max];
  return {
    p50: roundToTenth(p50 / 1000),
    p99: roundToTenth(p99 / 1000),
    max: roundToTenth(max / 1000),
  };
}

function formatPercentiles({ p50, p99, max }: Percentiles): string {
  return `p50 ${p50}, p99 ${p99}, max ${max}`;
}

function roundToTenth(durationMs: number): number {
  return Math.round(durationMs * 10) / 10;
}
