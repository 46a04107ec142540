import { readFileSync } from "node:fs";
import type { AgentOptions } from "node:https";

import { Metadata } from "@grpc/grpc-js";
import {
  getNumberFromEnv,
  getStringFromEnv,
  getStringListFromEnv,
  parseKeyPairsIntoRecord,
} from "@opentelemetry/core";
import { OTLPMetricExporter as GrpcMetrics } from "@opentelemetry/exporter-metrics-otlp-grpc";
import { OTLPMetricExporter as JsonMetrics } from "@opentelemetry/exporter-metrics-otlp-http";
import { OTLPMetricExporter as ProtobufMetrics } from "@opentelemetry/exporter-metrics-otlp-proto";
import { OTLPTraceExporter as GrpcTraces } from "@opentelemetry/exporter-trace-otlp-grpc";
import { OTLPTraceExporter as JsonTraces } from "@opentelemetry/exporter-trace-otlp-http";
import { OTLPTraceExporter as ProtobufTraces } from "@opentelemetry/exporter-trace-otlp-proto";
import { ZipkinExporter } from "@opentelemetry/exporter-zipkin";
import type { PushMetricExporter } from "@opentelemetry/sdk-metrics";
import {
  BatchSpanProcessor,
  ConsoleSpanExporter,
  SimpleSpanProcessor,
  type SpanExporter,
  type SpanProcessor,
} from "@opentelemetry/sdk-trace";

/*
 * Creates the exporters that the OTEL_ variables select. The SDK could do that, but its exporters
 * would obey HTTP_PROXY, which exposes the collector's credentials, and omit an invalid gRPC header.
 */

type Signal = "TRACES" | "METRICS";

/** Returns the OTLP exporter of metrics. Throws if it rejects a variable. */
export function createMetricExporter(protocol: string): PushMetricExporter {
  if (protocol === "grpc") return new GrpcMetrics({ metadata: grpcHeaders("METRICS") });
  const Exporter = protocol === "http/json" ? JsonMetrics : ProtobufMetrics;
  return new Exporter({ httpAgentOptions: agentOptions("METRICS") });
}

/** Returns a processor for each name in `OTEL_TRACES_EXPORTER`. Throws if one rejects a variable. */
export function createSpanProcessors(): SpanProcessor[] {
  const names = new Set(getStringListFromEnv("OTEL_TRACES_EXPORTER") ?? ["otlp"]);
  return [...names].map((name) => {
    if (name === "console") return new SimpleSpanProcessor({ exporter: new ConsoleSpanExporter() });
    const options = {
      exporter: name === "zipkin" ? new ZipkinExporter() : createSpanExporter(),
      maxQueueSize: getNumberFromEnv("OTEL_BSP_MAX_QUEUE_SIZE"),
      maxExportBatchSize: getNumberFromEnv("OTEL_BSP_MAX_EXPORT_BATCH_SIZE"),
      scheduledDelayMillis: getNumberFromEnv("OTEL_BSP_SCHEDULE_DELAY"),
      exportTimeoutMillis: getNumberFromEnv("OTEL_BSP_EXPORT_TIMEOUT"),
    };
    // An undefined option gets its default.
    return new BatchSpanProcessor(options as { exporter: SpanExporter });
  });
}

function createSpanExporter(): SpanExporter {
  const protocol = setting("TRACES", "PROTOCOL");
  if (protocol === "grpc") return new GrpcTraces({ metadata: grpcHeaders("TRACES") });
  const Exporter = protocol === "http/json" ? JsonTraces : ProtobufTraces;
  return new Exporter({ httpAgentOptions: agentOptions("TRACES") });
}

function setting(signal: Signal, name: string): string | undefined {
  return (
    getStringFromEnv(`OTEL_EXPORTER_OTLP_${signal}_${name}`) ??
    getStringFromEnv(`OTEL_EXPORTER_OTLP_${name}`)
  );
}

/** Throws for a header that gRPC cannot send. */
function grpcHeaders(signal: Signal): Metadata {
  const headers = {
    ...parseKeyPairsIntoRecord(getStringFromEnv("OTEL_EXPORTER_OTLP_HEADERS")),
    ...parseKeyPairsIntoRecord(getStringFromEnv(`OTEL_EXPORTER_OTLP_${signal}_HEADERS`)),
  };
  const metadata = new Metadata();
  for (const [name, value] of Object.entries(headers)) metadata.set(name, value);
  return metadata;
}

/** An exporter that is given any option of its agent no longer reads the certificates itself. */
function agentOptions(signal: Signal): AgentOptions {
  function read(name: string): Buffer | undefined {
    const path = setting(signal, name);
    try {
      return path === undefined ? undefined : readFileSync(path);
    } catch {
      // As in the SDK. If the collector needs the file, the export fails with a warning.
      return undefined;
    }
  }
  return {
    keepAlive: true,
    proxyEnv: undefined,
    ca: read("CERTIFICATE"),
    cert: read("CLIENT_CERTIFICATE"),
    key: read("CLIENT_KEY"),
  };
}
