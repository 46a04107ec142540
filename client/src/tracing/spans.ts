import {
  type Attributes,
  context,
  isSpanContextValid,
  propagation,
  ROOT_CONTEXT,
  type Span,
  SpanKind,
  SpanStatusCode,
  trace,
  type Tracer,
} from "@opentelemetry/api";

/*
 * Creates the client's spans: one for each cache miss, and one for each attempt of a call. They
 * continue the trace of the service's request and never start a new trace. All span attributes are
 * set in this file, and their values come from fixed sets (S-59).
 */

/** The parts of a validation result that a span records. */
interface TracedResult {
  readonly validation: {
    readonly kind: string;
    readonly outcome?: string;
    readonly reason?: string;
  };
}

interface CallSpan {
  /** The W3C Trace Context header that identifies the span. */
  readonly traceparent: string;
  /** Ends the span with the name of a gRPC status. */
  end(status: string): void;
}

/** Returns the active span as an array of zero or one elements. */
export function activeSpans(): readonly Span[] {
  const span = trace.getActiveSpan();
  return span !== undefined && isSpanContextValid(span.spanContext()) ? [span] : [];
}

/**
 * Runs `work` under the span that a request's headers name, unless a span is active. OpenTelemetry
 * starts a gRPC server's span only after the interceptors. The caller's baggage is left out.
 */
export function inCallerTrace<Result>(
  request: { header(name: string): string | undefined },
  work: () => Result,
): Result {
  if (activeSpans().length > 0) return work();
  const getter = { get: (_: unknown, name: string) => request.header(name), keys: () => [] };
  const span = trace.getSpan(propagation.extract(ROOT_CONTEXT, request, getter));
  return span === undefined ? work() : context.with(trace.setSpan(context.active(), span), work);
}

/**
 * Runs `validate` in the span of a cache miss, which includes retries and waiting for a shared request.
 */
export async function traceMiss<Result extends TracedResult>(
  tracer: Tracer,
  validate: () => Promise<Result>,
): Promise<Result> {
  const parent = trace.getActiveSpan();
  // A remote parent never records, so the service's sampler decides.
  const isTraced = parent?.isRecording() === true || parent?.spanContext().isRemote === true;
  if (!isTraced) return await validate();
  return await tracer.startActiveSpan("coatcheck.validate", async (span) => {
    try {
      const result = await validate();
      const { kind, outcome, reason } = result.validation;
      span.setAttributes({ "coatcheck.answer": kind, "coatcheck.outcome": outcome });
      if (reason !== undefined) fail(span, reason);
      return result;
    } finally {
      span.end();
    }
  });
}

/** Starts the span of a call as a child of the first of `parents`; undefined if there is none. */
export function startCallSpan(
  tracer: Tracer,
  method: string,
  [parent]: readonly Span[],
): CallSpan | undefined {
  if (parent === undefined) return undefined;
  const attributes: Attributes = { "rpc.system.name": "grpc", "rpc.method": method };
  const span = tracer.startSpan(
    method,
    { kind: SpanKind.CLIENT, attributes },
    trace.setSpan(ROOT_CONTEXT, parent),
  );
  const { traceId, spanId, traceFlags } = span.spanContext();
  return {
    traceparent: `00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, "0")}`,
    end: (status) => {
      span.setAttribute("rpc.status_code", status);
      if (status !== "OK") fail(span, status);
      span.end();
    },
  };
}

function fail(span: Span, errorType: string): void {
  span.setAttribute("error.type", errorType).setStatus({ code: SpanStatusCode.ERROR });
}
