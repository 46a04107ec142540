import { ValueType, type Attributes } from "@opentelemetry/api";
import { millisToHrTime } from "@opentelemetry/core";
import { emptyResource } from "@opentelemetry/resources";
import {
  AggregationTemporality,
  type CollectionResult,
  type DataPoint,
  DataPointType,
  type HistogramMetricData,
  type MetricData,
  type MetricProducer,
} from "@opentelemetry/sdk-metrics";

import { systemClock } from "../base/clock.ts";
import { DURATION_BUCKETS, type Durations, type DurationSeries } from "./durations.ts";
import { createExposition, type Metrics } from "./exposition.ts";
import {
  HISTOGRAMS,
  type Instrument,
  OBSERVED_INSTRUMENTS,
  type ObservedInstrument,
} from "./instruments.ts";
import type { MetricsSnapshot, MetricsSource } from "./metrics-snapshot.ts";
import { durationBuckets } from "./session-ages.ts";

/*
 * Converts an instance's counters and gauges to metrics for Prometheus and OTLP.
 *
 * Each collection takes one snapshot of values that the authority already maintains. The table in
 * instruments.ts defines the metrics and reads each one from that snapshot.
 *
 * The values reach OpenTelemetry through a `MetricProducer` and not through observable instruments.
 * Those keep exporting the last value of a series that is no longer observed, so an unreachable
 * store would still appear healthy. Here an unknown value is omitted, so an alert can detect that.
 */

/** The start time of the process, from which counters accumulate, and the time of the snapshot. */
type Times = Pick<DataPoint<number>, "startTime" | "endTime">;

/** Creates the Prometheus metrics of an authority instance. */
export function createMetrics(source: MetricsSource): Metrics {
  return createExposition([createProducer(source, "all")]);
}

/** Creates a metric producer. "with-values" omits empty metrics, which OTLP receivers reject. */
export function createProducer(
  source: MetricsSource,
  selection: "all" | "with-values",
): MetricProducer {
  return {
    collect: async (): Promise<CollectionResult> => {
      const snapshot = await source.read();
      const times = {
        startTime: millisToHrTime(performance.timeOrigin),
        endTime: millisToHrTime(systemClock.wallMs()),
      };
      const metrics = [
        timings(HISTOGRAMS.calls, source.calls, times),
        timings(HISTOGRAMS.scripts, source.scripts, times),
        histogram(
          HISTOGRAMS.sessions,
          durationBuckets(snapshot.sizes).map((value) => ({ ...times, attributes: {}, value })),
        ),
        ...OBSERVED_INSTRUMENTS.map((instrument) => observation(instrument, snapshot, times)),
      ].filter(({ dataPoints }) => selection === "all" || dataPoints.length > 0);
      return {
        resourceMetrics: {
          resource: emptyResource(),
          scopeMetrics: [{ scope: { name: "coatcheck" }, metrics }],
        },
        errors: [],
      };
    },
  };
}

function observation(
  instrument: ObservedInstrument,
  snapshot: MetricsSnapshot,
  times: Times,
): MetricData {
  const dataPoints = instrument
    .read(snapshot)
    .filter(([value]) => Number.isFinite(value))
    .map(([value, ...labels]) => ({
      ...times,
      attributes: attributesOf(instrument, labels),
      value,
    }));
  const common = {
    descriptor: descriptorOf(instrument),
    aggregationTemporality: AggregationTemporality.CUMULATIVE,
    dataPoints,
  };
  return instrument.kind === "counter"
    ? { ...common, dataPointType: DataPointType.SUM, isMonotonic: true }
    : { ...common, dataPointType: DataPointType.GAUGE };
}

function timings(instrument: Instrument, durations: Durations, times: Times): HistogramMetricData {
  return histogram(
    instrument,
    durations.read().map((series) => bucketsOf(instrument, series, times)),
  );
}

function histogram(
  instrument: Instrument,
  dataPoints: HistogramMetricData["dataPoints"],
): HistogramMetricData {
  return {
    descriptor: descriptorOf(instrument),
    aggregationTemporality: AggregationTemporality.CUMULATIVE,
    dataPointType: DataPointType.HISTOGRAM,
    dataPoints,
  };
}

function bucketsOf(
  instrument: Instrument,
  { firstLabel, secondLabel, buckets, count, sumSeconds }: DurationSeries,
  times: Times,
): HistogramMetricData["dataPoints"][number] {
  return {
    ...times,
    attributes: attributesOf(instrument, [firstLabel, secondLabel]),
    value: {
      buckets: { boundaries: [...DURATION_BUCKETS], counts: [...buckets] },
      count,
      sum: sumSeconds,
    },
  };
}

function descriptorOf({ name, meaning, unit }: Instrument): MetricData["descriptor"] {
  return { name, description: meaning, unit, valueType: ValueType.DOUBLE };
}

function attributesOf({ labels }: Instrument, values: readonly string[]): Attributes {
  return Object.fromEntries(labels.map((label, index) => [label, values[index] ?? ""]));
}
