import { setGlobalErrorHandler } from "@opentelemetry/core";
import {
  defaultResource,
  hostDetector,
  osDetector,
  resourceAttributesEnvDetector,
  resourceFromAttributes,
  serviceInstanceIdDetector,
  serviceNameEnvDetector,
} from "@opentelemetry/resources";
import { PeriodicExportingMetricReader } from "@opentelemetry/sdk-metrics";
import { NodeSDK } from "@opentelemetry/sdk-node";
import { StackContextManager } from "@opentelemetry/sdk-trace";

import { systemClock } from "../base/clock.ts";
import type { Log } from "../base/log.ts";
import { SERVER_VERSION } from "../base/version.ts";
import { omitIpServerNameGlobally } from "../transport/internals/grpc-tls.ts";
import { createMetricExporter, createSpanProcessors } from "./exporters.ts";
import type { MetricsSource } from "./metrics-snapshot.ts";
import { createProducer } from "./metrics.ts";

/*
 * Exports traces and metrics to a collector. The OpenTelemetry SDK is slow to load, so this file is
 * imported only if an export is configured. The SDK itself reads the endpoints, headers and
 * sampler from the standard OTEL_ variables.
 */

/**
 * Selects what is exported over OTLP. The OpenTelemetry SDK is global, so only one authority in a
 * process can export.
 */
export interface OtlpSettings {
  /** True if traces are exported. */
  readonly hasTraces: boolean;
  /** The protocol and interval of the metric export, or undefined if metrics are not exported. */
  readonly metrics:
    | { readonly protocol: "http/protobuf" | "http/json" | "grpc"; readonly intervalMs: number }
    | undefined;
  /** True if `OTEL_NODE_RESOURCE_DETECTORS` is set, so that it replaces the default detectors. */
  readonly hasOwnDetectors: boolean;
  /**
   * Normalized values of OTEL_ variables. They are written to `process.env` before the SDK starts.
   */
  readonly respelled?: Readonly<Record<string, string>>;
}

/** A running export. */
export interface OtlpExport {
  /**
   * Flushes the remaining data. Never rejects, but can take long if the collector does not respond.
   */
  stop(): Promise<void>;
}

/**
 * Later detectors take precedence. The process detector is omitted because it exports the command
 * line.
 */
const DETECTORS = [
  hostDetector,
  osDetector,
  serviceInstanceIdDetector,
  resourceAttributesEnvDetector,
  serviceNameEnvDetector,
];

/** The minimum time between two warnings about failed exports, in ms. */
const WARN_INTERVAL_MS = 60_000;

// The gRPC exporters build their own TLS credentials from the OTEL_ variables.
omitIpServerNameGlobally();

/** Starts the SDK, and makes it the provider of the process's tracers. */
export function startOtlpExport(
  { hasTraces, metrics, hasOwnDetectors, respelled }: OtlpSettings,
  source: MetricsSource,
  log: Log,
): OtlpExport {
  // eslint-disable-next-line no-restricted-syntax -- the SDK reads these from the environment itself
  Object.assign(process.env, respelled);
  let warnedAtMs = -Infinity;
  // The error is not logged, because it may quote an endpoint URL with a password (S-44).
  function warn(): void {
    if (systemClock.monotonicMs() - warnedAtMs < WARN_INTERVAL_MS) return;
    warnedAtMs = systemClock.monotonicMs();
    log.warn(
      {},
      "telemetry was dropped because the export to the OpenTelemetry collector failed; check the collector and the OTEL_EXPORTER_OTLP_ variables",
    );
  }
  setGlobalErrorHandler(warn);
  const reader =
    metrics &&
    new PeriodicExportingMetricReader({
      exporter: createMetricExporter(metrics.protocol),
      exportIntervalMillis: metrics.intervalMs,
      metricProducers: [createProducer(source, "with-values")],
    });
  const sdk = new NodeSDK({
    resource: defaultResource().merge(
      resourceFromAttributes({
        "service.name": "coatcheck",
        "service.version": SERVER_VERSION,
        "process.pid": process.pid,
      }),
    ),
    ...(hasOwnDetectors ? {} : { resourceDetectors: DETECTORS }),
    spanProcessors: hasTraces ? createSpanProcessors() : [],
    metricReaders: reader === undefined ? [] : [reader],
    logRecordProcessors: [],
    // The default is AsyncLocalStorage, which slows every promise: see tracing/active-traces.ts.
    contextManager: new StackContextManager(),
    textMapPropagator: null,
  });
  sdk.start();
  return { stop: () => sdk.shutdown().catch(warn) };
}
