import { createRequire } from "node:module";

interface ReceivedSpan {
  readonly name: string;
  readonly kind: string;
  readonly traceId: string;
  readonly spanId: string;
  readonly parentSpanId?: string;
  readonly attributes: Readonly<Record<string, unknown>>;
}

interface DataPoints {
  readonly dataPoints?: readonly Readonly<Record<string, unknown>>[];
}

interface ReceivedMetric extends Partial<Record<"sum" | "gauge" | "histogram", DataPoints>> {
  readonly name: string;
}

/** One request of an exporter. */
interface Export {
  readonly resourceSpans?: { scopeSpans: { spans: ReceivedSpan[] }[] }[];
  readonly resourceMetrics?: {
    resource: { attributes: object };
    scopeMetrics: { metrics: ReceivedMetric[] }[];
  }[];
}

/** The package has no types. */
interface Library {
  readonly MockOtlpServer: new (options: object) => {
    readonly httpUrl: URL;
    readonly grpcUrl: URL;
    start(): Promise<void>;
    close(): Promise<void>;
  };
  readonly normalizeTrace: (request: unknown) => Export;
  readonly normalizeMetrics: (request: unknown) => Export;
}

export interface OtlpReceiver extends AsyncDisposable {
  /** The environment variables that make an authority export to this receiver. */
  readonly env: Readonly<Record<string, string>>;
  readonly exports: readonly Export[];
  spans(): ReceivedSpan[];
}

/**
 * Starts Elastic's mock receiver, which decodes with the official OTLP schemas. Run only one at a
 * time, because every receiver in a process sees the exports sent to any of them.
 */
export async function startOtlpReceiver(protocol = "http/protobuf"): Promise<OtlpReceiver> {
  const library = createRequire(import.meta.url)("@elastic/mockotlpserver") as Library;
  const exports: Export[] = [];
  const server = new library.MockOtlpServer({
    logLevel: "warn",
    services: [protocol === "grpc" ? "grpc" : "http"],
    ...{ httpHostname: "127.0.0.1", httpPort: 0, grpcHostname: "127.0.0.1", grpcPort: 0 },
    onTrace: (request: unknown) => exports.push(library.normalizeTrace(request)),
    onMetrics: (request: unknown) => exports.push(library.normalizeMetrics(request)),
  });
  await server.start();
  return {
    env: {
      OTEL_EXPORTER_OTLP_PROTOCOL: protocol,
      OTEL_EXPORTER_OTLP_ENDPOINT: (protocol === "grpc" ? server.grpcUrl : server.httpUrl).origin,
      OTEL_BSP_SCHEDULE_DELAY: "50",
    },
    exports,
    spans: () =>
      exports
        .flatMap(({ resourceSpans = [] }) => resourceSpans)
        .flatMap(({ scopeSpans }) => scopeSpans)
        .flatMap(({ spans }) => spans),
    [Symbol.asyncDispose]: () => server.close(),
  };
}
