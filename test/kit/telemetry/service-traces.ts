import { context, type TracerProvider as Provider } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import {
  InMemorySpanExporter,
  type ReadableSpan,
  SimpleSpanProcessor,
  TracerProvider,
} from "@opentelemetry/sdk-trace";

/** The tracing setup of a service that uses the SDK. */
interface ServiceTraces extends Disposable {
  readonly tracerProvider: Provider;
  /** Runs `work` in a new trace, under a root span called `name`. */
  request<Result>(name: string, work: () => Promise<Result>): Promise<Result>;
  /** The spans that have ended, in that order. */
  spans(): ReadableSpan[];
}

/** Sets up tracing in this process, until it is disposed of. */
export function traceService(): ServiceTraces {
  const exporter = new InMemorySpanExporter();
  const tracerProvider = new TracerProvider({
    spanProcessors: [new SimpleSpanProcessor({ exporter })],
  });
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
  return {
    tracerProvider,
    request: (name, work) =>
      tracerProvider.getTracer("service").startActiveSpan(name, (span) =>
        work().finally(() => {
          span.end();
        }),
      ),
    spans: () => exporter.getFinishedSpans(),
    [Symbol.dispose]: () => {
      context.disable();
    },
  };
}
