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

import { systemClock } from "../base/clock.js";
import { DURATION_BUCKETS, type Durations, type DurationSeries } from "./durations.js";
import { createExposition, type Metrics } from "./exposition.js";
import { type Instrument, MEASURED, OBSERVED, type ObservedInstrument } from "./instruments.js";
import type { MetricsSnapshot, MetricsSource } from "./metrics-snapshot.js";
import { durationBuckets } from "./session-ages.js";

/*
 * Turns the numbers of a replica into metrics, for Prometheus and for OTLP.
 *
 * Nothing is measured here: a scrape takes one snapshot of the numbers that the
 * authority keeps for itself. The table in instruments.ts says what there is, and
 * where in the snapshot each row is found.
 *
 * OpenTelemetry gets them from a producer, which is its way to take numbers that were
 * counted elsewhere, and not from observable instruments: those go on showing the last
 * value of a series that is not observed any more, and a store that is away would look as
 * it did when it was last there. A value that nobody knows is left out: alerts look for
 * absent series.
 */

/** The start of the process, from which it counts, and the instant of a snapshot. */
type Times = Pick<DataPoint<number>, "startTime" | "endTime">;

/** Makes the metrics of a replica. */
export function createMetrics(source: MetricsSource): Metrics {
  return createExposition([createProducer(source, "all")]);
}

/** Makes a producer of all metrics, or of those with values: receivers of OTLP refuse empty ones. */
export function createProducer(
  source: MetricsSource,
  which: "all" | "with-values",
): MetricProducer {
  return {
    collect: async (): Promise<CollectionResult> => {
      const snapshot = await source.read();
      const times = {
        startTime: millisToHrTime(performance.timeOrigin),
        endTime: millisToHrTime(systemClock.wallMs()),
      };
      const metrics = [
        timings(MEASURED.calls, source.calls, times),
        timings(MEASURED.scripts, source.scripts, times),
        histogram(
          MEASURED.sessions,
          durationBuckets(snapshot.sizes).map((value) => ({ ...times, attributes: {}, value })),
        ),
        ...OBSERVED.map((instrument) => observation(instrument, snapshot, times)),
      ].filter(({ dataPoints }) => which === "all" || dataPoints.length > 0);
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
  { first, second, buckets, count, sumSeconds }: DurationSeries,
  times: Times,
): HistogramMetricData["dataPoints"][number] {
  return {
    ...times,
    attributes: attributesOf(instrument, [first, second]),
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
