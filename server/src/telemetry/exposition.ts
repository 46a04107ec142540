import { PrometheusExporter, PrometheusSerializer } from "@opentelemetry/exporter-prometheus";
import { MeterProvider, type MetricProducer } from "@opentelemetry/sdk-metrics";

/** A set of metrics that Prometheus can scrape. */
export interface Metrics {
  /** Collects the current values and returns them in the Prometheus text format. */
  scrape(): Promise<string>;
  close(): Promise<void>;
}

/** Scrapeable metrics, with a provider for registering further instruments. */
interface Exposition extends Metrics {
  readonly provider: MeterProvider;
}

/** Exposes the metrics of the given producers, and those recorded through the returned provider. */
export function createExposition(metricProducers: MetricProducer[] = []): Exposition {
  // The exporter's built-in server is not used, because it sends error messages to the client.
  const reader = new PrometheusExporter({ preventServerStart: true, metricProducers });
  const serializer = new PrometheusSerializer("", false, undefined, true, true);
  const provider = new MeterProvider({ readers: [reader] });
  return {
    provider,
    scrape: async () => {
      const { resourceMetrics } = await reader.collect();
      return serializer.serialize(resourceMetrics);
    },
    close: async () => {
      await provider.shutdown();
    },
  };
}
