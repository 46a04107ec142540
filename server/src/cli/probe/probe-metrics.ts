import type { Histogram, MetricOptions } from "@opentelemetry/api";

import type { Clock } from "../../base/clock.ts";
import { createExposition, type Metrics } from "../../telemetry/exposition.ts";
import type { Instrument } from "../../telemetry/instruments.ts";
import { measurementsOf, RESULTS, type Round } from "./round.ts";

export const PROBE_INSTRUMENTS = {
  staleness: {
    name: "coatcheck_revocation_staleness_seconds",
    kind: "histogram",
    unit: "s",
    labels: [],
    meaning:
      "How long a probe's SDK process kept accepting a revoked session from its cache, measured from when the revoke call returned. The true revocation delay is at least this long",
  },
  latency: {
    name: "coatcheck_revocation_latency_seconds",
    kind: "histogram",
    unit: "s",
    labels: [],
    meaning:
      "How long a probe's SDK process kept accepting a revoked session from its cache, measured from when the revoke call was sent. The true revocation delay is at most this long",
  },
  rounds: {
    name: "coatcheck_probe_rounds_total",
    kind: "counter",
    unit: "{round}",
    labels: ["result"],
    meaning:
      "Probe rounds by result: `within` the staleness bound, `exceeded` it, or `unknown` if the round could not be measured",
  },
  bound: {
    name: "coatcheck_probe_bound_seconds",
    kind: "gauge",
    unit: "s",
    labels: [],
    meaning: "The staleness bound that the latest probe round was checked against",
  },
  lastSuccess: {
    name: "coatcheck_probe_last_success_timestamp_seconds",
    kind: "gauge",
    unit: "s",
    labels: [],
    meaning: "Unix time of the latest probe round that was within the staleness bound",
  },
} as const satisfies Readonly<Record<string, Instrument>>;

/**
 * The upper bounds of the histogram buckets, in seconds. They include the default staleness bound.
 */
const BUCKETS = [
  ...[0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5],
  ...[1, 2, 3, 5, 10, 20, 30, 60],
];

/** Counts rounds for Prometheus. */
export class ProbeMetrics {
  readonly #clock: Clock;
  readonly #exposition = createExposition();
  readonly #meter = this.#exposition.provider.getMeter("coatcheck");
  readonly #staleness = this.#histogram(PROBE_INSTRUMENTS.staleness);
  readonly #latency = this.#histogram(PROBE_INSTRUMENTS.latency);
  readonly #rounds = this.#meter.createCounter(...instrumentArguments(PROBE_INSTRUMENTS.rounds));
  readonly #bound = this.#meter.createGauge(...instrumentArguments(PROBE_INSTRUMENTS.bound));
  readonly #lastSuccess = this.#meter.createGauge(
    ...instrumentArguments(PROBE_INSTRUMENTS.lastSuccess),
  );

  constructor(clock: Clock) {
    this.#clock = clock;
    // Start each counter at 0, so that an alert on its increase fires for the first exceeded round.
    for (const result of RESULTS) this.#rounds.add(0, { result });
  }

  /** The metrics, for the HTTP server that exposes them. */
  get metrics(): Metrics {
    return this.#exposition;
  }

  add({ result, boundMs, instances }: Round): void {
    this.#rounds.add(1, { result });
    if (boundMs !== undefined) this.#bound.record(boundMs / 1000);
    if (result === "within") this.#lastSuccess.record(this.#clock.wallMs() / 1000);
    for (const { stalenessMs, latencyMs } of measurementsOf(instances)) {
      this.#staleness.record(stalenessMs / 1000);
      this.#latency.record(latencyMs / 1000);
    }
  }

  #histogram(instrument: Instrument): Histogram {
    const [name, options] = instrumentArguments(instrument);
    const advice = { explicitBucketBoundaries: BUCKETS };
    return this.#meter.createHistogram(name, { ...options, advice });
  }
}

function instrumentArguments({
  name,
  meaning,
  unit,
}: Instrument): [name: string, options: MetricOptions] {
  return [name, { description: meaning, unit }];
}
