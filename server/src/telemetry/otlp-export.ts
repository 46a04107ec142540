import { createSecureContext } from "node:tls";

import { omitIpServerName } from "@coatcheck/proto";
import { type ChannelCredentials, credentials } from "@grpc/grpc-js";
import { setGlobalErrorHandler } from "@opentelemetry/core";
import { OTLPMetricExporter as GrpcExporter } from "@opentelemetry/exporter-metrics-otlp-grpc";
import { OTLPMetricExporter as JsonExporter } from "@opentelemetry/exporter-metrics-otlp-http";
import { OTLPMetricExporter as ProtobufExporter } from "@opentelemetry/exporter-metrics-otlp-proto";
import {
  defaultResource,
  envDetector,
  hostDetector,
  osDetector,
  resourceFromAttributes,
  serviceInstanceIdDetector,
} from "@opentelemetry/resources";
import { PeriodicExportingMetricReader } from "@opentelemetry/sdk-metrics";
import { NodeSDK } from "@opentelemetry/sdk-node";
import { StackContextManager } from "@opentelemetry/sdk-trace";

import { systemClock } from "../base/clock.js";
import type { Log } from "../base/log.js";
import { SERVER_VERSION } from "../base/version.js";
import type { MetricsSource } from "./metrics-snapshot.js";
import { createProducer } from "./metrics.js";

/*
 * Sends traces and metrics to a collector. The SDK of OpenTelemetry is slow to load, so this file
 * is imported only where an export was asked for. The SDK reads endpoints, headers, the sampler and
 * the sizes of its queues from the standard OTEL_ variables itself.
 */

/** The signals that are exported. The SDK is global: one authority of a process can have them. */
export interface OtlpSettings {
  readonly hasTraces: boolean;
  /** Undefined: no metrics are sent. */
  readonly metrics:
    { readonly protocol: keyof typeof EXPORTERS; readonly intervalMs: number } | undefined;
  /** True if OTEL_NODE_RESOURCE_DETECTORS chooses the detectors. */
  readonly hasOwnDetectors: boolean;
  /** The OTEL_ variables that the SDK would misread as they are written, in the form it reads. */
  readonly respelled?: Readonly<Record<string, string>>;
}

/** A running export. */
export interface OtlpExport {
  /** Sends what is left. Never rejects, but waits long for a collector that does not answer. */
  stop(): Promise<void>;
}

const EXPORTERS = {
  "http/protobuf": ProtobufExporter,
  "http/json": JsonExporter,
  grpc: GrpcExporter,
};

/** Later ones win. The SDK's detector of the process is left out: it sends the command line. */
const DETECTORS = [hostDetector, osDetector, serviceInstanceIdDetector, envDetector];

/** The least time between two lines about failed exports, in ms. */
const WARN_INTERVAL_MS = 60_000;

// The gRPC exporters build their own TLS credentials from the OTEL_ variables, so the change has to
// go on the prototype that all such credentials share.
omitIpServerName(
  Object.getPrototypeOf(
    credentials.createFromSecureContext(createSecureContext()),
  ) as ChannelCredentials,
);

/** Starts the SDK, and makes it the provider of the process's tracers. */
export function startOtlpExport(
  { hasTraces, metrics, hasOwnDetectors, respelled }: OtlpSettings,
  source: MetricsSource,
  log: Log,
): OtlpExport {
  // eslint-disable-next-line no-restricted-syntax -- the SDK reads these from the environment itself
  Object.assign(process.env, respelled);
  let warnedAtMs = -Infinity;
  // The error stays out of the log: it may quote an endpoint with its password (S-44).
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
      exporter: new EXPORTERS[metrics.protocol](),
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
    ...(hasTraces ? {} : { spanProcessors: [] }),
    metricReaders: reader === undefined ? [] : [reader],
    logRecordProcessors: [],
    // The default is AsyncLocalStorage, which slows every promise: see tracing/active-traces.ts.
    contextManager: new StackContextManager(),
    textMapPropagator: null,
  });
  sdk.start();
  return { stop: () => sdk.shutdown().catch(warn) };
}
