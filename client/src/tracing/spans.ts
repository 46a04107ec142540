import {
  type Attributes,
  context,
  isSpanContextValid,
  ROOT_CONTEXT,
  type Span,
  SpanKind,
  SpanStatusCode,
  trace,
  type Tracer,
} from "@opentelemetry/api";

/*
 * Makes the spans of a client: one for a validation that memory could not answer, and one for each
 * attempt at a call. They continue the trace of the service's request and never begin one. Every
 * attribute is written here, and each is from a closed set (S-59).
 */

/** The answer to a validation, as far as a span tells it. */
interface TracedAnswer {
  readonly validation: {
    readonly kind: string;
    readonly outcome?: string;
    readonly reason?: string;
  };
}

/** The span of one attempt at a call. */
interface CallSpan {
  /** The header of W3C Trace Context that names it. */
  readonly traceparent: string;
  /** Ends it with the name of a gRPC status. */
  end(status: string): void;
}

/** Returns the span that the code of a context works for, as a list of one or none. */
export function activeSpans(within = context.active()): readonly Span[] {
  const span = trace.getSpan(within);
  return span !== undefined && isSpanContextValid(span.spanContext()) ? [span] : [];
}

/**
 * Runs background work outside of any trace. A timer inherits the context that it was set in, so a
 * loop would otherwise belong for good to the request that happened to start it. This holds without
 * a tracer too: the service may have instrumented gRPC itself.
 */
export function detached<Result>(work: () => Result): Result {
  return context.with(ROOT_CONTEXT, work);
}

/** Runs `ask` in the span of a miss. That covers retries, and the wait for another's request. */
export async function traceMiss<Answer extends TracedAnswer>(
  tracer: Tracer,
  ask: () => Promise<Answer>,
): Promise<Answer> {
  if (trace.getActiveSpan()?.isRecording() !== true) return await ask();
  return await tracer.startActiveSpan("coatcheck.validate", async (span) => {
    try {
      const answer = await ask();
      const { kind, outcome, reason } = answer.validation;
      span.setAttributes({ "coatcheck.answer": kind, "coatcheck.outcome": outcome });
      if (reason !== undefined) fail(span, reason);
      return answer;
    } finally {
      span.end();
    }
  });
}

/**
 * Starts the span of a call that is made for `parents`; undefined if there is none. A call has one
 * parent, the first that is sampled. The other sampled ones get a link to it.
 */
export function startCallSpan(
  tracer: Tracer,
  method: string,
  parents: readonly Span[],
): CallSpan | undefined {
  const [parent = parents[0], ...others] = parents.filter((span) => span.isRecording());
  if (parent === undefined) return undefined;
  const attributes: Attributes = { "rpc.system.name": "grpc", "rpc.method": method };
  const links = others.map((other) => ({ context: other.spanContext() }));
  const span = tracer.startSpan(
    method,
    { kind: SpanKind.CLIENT, attributes, links },
    trace.setSpan(ROOT_CONTEXT, parent),
  );
  // The spans of an SDK from before version 1.9 of the API cannot add links.
  for (const other of others as Partial<Span>[]) other.addLink?.({ context: span.spanContext() });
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
