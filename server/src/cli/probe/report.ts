import { createHistogram, type RecordableHistogram } from "node:perf_hooks";

import { measured, type Result, type Round } from "./round.js";

/** A line of output, as an object for --json and as text. */
export type Line = readonly [row: object, text: string];

const WORDS: Readonly<Record<Result, string>> = {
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
    instances: instances.map((one) =>
      "why" in one
        ? { target: one.target, why: one.why }
        : {
            target: one.target,
            staleness_ms: rounded(one.stalenessMs),
            latency_ms: rounded(one.latencyMs),
          },
    ),
  };
  const known = measured(instances).toSorted((a, b) => b.latencyMs - a.latencyMs);
  const [slowest] = known;
  const reasons = new Set(
    instances.flatMap((one) => ("why" in one ? [`${one.why} (target ${one.target})`] : [])),
  );
  const details = [
    ...(slowest === undefined ? [] : [describeSlowest(slowest)]),
    ...(boundMs === undefined ? [] : [`staleness bound ${boundMs} ms`]),
    ...reasons,
  ];
  return [row, `${row.at}  ${WORDS[result].padEnd(14)}  ${details.join("; ")}`];
}

function describeSlowest({
  target,
  stalenessMs,
  latencyMs,
  isAccepting,
}: ReturnType<typeof measured>[number]): string {
  const accepted = isAccepting ? "still accepted" : "last accepted";
  const times = `${rounded(stalenessMs)} ms after the revoke call returned and ${rounded(latencyMs)} ms after it was sent`;
  return `the slowest cache ${accepted} the session ${times} (target ${target})`;
}

/** Sums up the rounds of a run. */
export class Summary {
  readonly #results: Record<Result, number> = { within: 0, exceeded: 0, unknown: 0 };
  readonly #staleness = createHistogram();
  readonly #latency = createHistogram();

  /** The number of rounds with each result. */
  get results(): Readonly<Record<Result, number>> {
    return this.#results;
  }

  get rounds(): number {
    return Object.values(this.#results).reduce((sum, count) => sum + count, 0);
  }

  add({ result, instances }: Round): void {
    this.#results[result] += 1;
    for (const { stalenessMs, latencyMs } of measured(instances)) {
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
    const times = `${inWords(staleness)} from the revoke response; ${inWords(latency)} from the revoke request`;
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
  return { p50: rounded(p50 / 1000), p99: rounded(p99 / 1000), max: rounded(max / 1000) };
}

function inWords({ p50, p99, max }: Percentiles): string {
  return `p50 ${p50}, p99 ${p99}, max ${max}`;
}

function rounded(durationMs: number): number {
  return Math.round(durationMs * 10) / 10;
}
