import { RevocationServiceService } from "@coatcheck/proto";
import { status as GrpcCode, type Metadata } from "@grpc/grpc-js";
import {
  type Context,
  ROOT_CONTEXT,
  type Span,
  SpanKind,
  SpanStatusCode,
  trace,
  type Tracer,
} from "@opentelemetry/api";
import { parseTraceParent } from "@opentelemetry/core";

import type { Clock } from "../../base/clock.ts";
import type { RpcError } from "../../calls/status.ts";
import type { SessionStore } from "../../store/session-store.ts";
import {
  activeTraces,
  bindTraces,
  type CallTrace,
  type TracedScript,
  withTraces,
} from "../../tracing/active-traces.ts";

/*
 * Creates spans for unary calls and their Redis scripts, following the OpenTelemetry conventions
 * for RPC and databases. All span attributes are set here, and each is a number or comes from a
 * fixed set. Only `traceparent` is read from the request metadata, because `tracestate` and
 * `baggage` are free text that would be forwarded to the collector (S-59).
 */

/** The maximum number of script spans per call: enough for two scripts in each of 16 partitions. */
const SCRIPT_SPANS_MAX = 32;

/** The status codes that the conventions treat as server errors. All others are client errors. */
const SERVER_ERRORS: ReadonlySet<GrpcCode> = new Set([
  GrpcCode.UNKNOWN,
  GrpcCode.DEADLINE_EXCEEDED,
  GrpcCode.UNIMPLEMENTED,
  GrpcCode.INTERNAL,
  GrpcCode.UNAVAILABLE,
  GrpcCode.DATA_LOSS,
]);

/** The members of a grpc-js call that tracing needs. */
interface TracedCall {
  getPath(): string;
  readonly metadata: Metadata;
  readonly cancelled: boolean;
}

interface CallTracerOptions {
  readonly tracer: Tracer;
  readonly clock: Clock;
  /** The maximum number of calls traced per second, whatever callers or the sampler ask (S-60). */
  readonly callsMax: number;
}

/** Decides which calls are traced, and keeps their spans until they end. */
export class CallTracer {
  traced = 0;
  readonly #options: CallTracerOptions;
  readonly #spans = new Map<TracedCall, CallSpan>();
  #secondEndsAtMs = -Infinity;
  #callsLeft = 0;

  constructor(options: CallTracerOptions) {
    this.#options = options;
  }

  /** Starts the span of an authorized call. Returns undefined if the call is not sampled. */
  start(call: TracedCall): CallSpan | undefined {
    const span = this.startSpan(call.getPath(), call.metadata.get("traceparent")[0]);
    if (span !== undefined) this.#spans.set(call, span);
    return span;
  }

  /** Like `start`, for an item of a stream. The caller must end the span. */
  startSpan(path: string, traceparent: unknown): CallSpan | undefined {
    // Every SDK sends a Sync each second in the background, which would crowd out all other traces.
    if (path === RevocationServiceService.syncRevocations.path) return undefined;
    if (path === RevocationServiceService.listExpiries.path) return undefined;
    if (!this.#hasCapacity()) return undefined;
    const { tracer } = this.#options;
    const method = path.slice(1);
    const span = tracer.startSpan(method, { kind: SpanKind.SERVER }, parentOf(traceparent));
    if (!span.isRecording()) return undefined;
    this.#callsLeft -= 1;
    this.traced += 1;
    span.setAttributes({ "rpc.system.name": "grpc", "rpc.method": method });
    return new CallSpan(tracer, span);
  }

  /** Ends the span of a call, if it has one. */
  end(call: TracedCall, error?: RpcError): void {
    const span = this.#spans.get(call);
    if (span === undefined) return;
    this.#spans.delete(call);
    span.end(call.cancelled ? GrpcCode.CANCELLED : (error?.code ?? GrpcCode.OK), error?.reason);
  }

  #hasCapacity(): boolean {
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs >= this.#secondEndsAtMs) {
      this.#secondEndsAtMs = nowMs + 1000;
      this.#callsLeft = this.#options.callsMax;
    }
    return this.#callsLeft > 0;
  }
}

/** The span of one sampled call. */
class CallSpan implements CallTrace {
  readonly #tracer: Tracer;
  readonly #span: Span;
  #scripts = 0;

  constructor(tracer: Tracer, span: Span) {
    this.#tracer = tracer;
    this.#span = span;
  }

  /** Runs the call's handler with its trace active. */
  run<Result>(work: () => Result): Result {
    return withTraces([this], work);
  }

  startScript({ name, partition, weight }: TracedScript): (errorType?: string) => void {
    this.#scripts += 1;
    if (this.#scripts > SCRIPT_SPANS_MAX) return () => undefined;
    const attributes = {
      "db.system.name": "redis",
      "db.operation.name": "EVALSHA",
      "db.stored_procedure.name": name,
      "coatcheck.partition": partition,
      "coatcheck.sessions": weight,
    };
    const span = this.#tracer.startSpan(
      `EVALSHA ${name}`,
      { kind: SpanKind.CLIENT, attributes },
      trace.setSpan(ROOT_CONTEXT, this.#span),
    );
    return (errorType) => {
      endSpan(span, errorType);
    };
  }

  end(code: GrpcCode, reason: string | undefined): void {
    this.#span.setAttributes({
      "rpc.status_code": GrpcCode[code],
      "coatcheck.reason": reason,
      "coatcheck.scripts": this.#scripts,
    });
    endSpan(this.#span, SERVER_ERRORS.has(code) ? GrpcCode[code] : undefined);
  }
}

function endSpan(span: Span, errorType: string | undefined): void {
  if (errorType !== undefined) {
    span.setAttribute("error.type", errorType).setStatus({ code: SpanStatusCode.ERROR });
  }
  span.end();
}

/** Reads the parent span from `traceparent`. A malformed header is ignored. */
function parentOf(header: unknown): Context {
  const parent = typeof header === "string" && header !== "" ? parseTraceParent(header) : null;
  if (parent === null) return ROOT_CONTEXT;
  return trace.setSpanContext(ROOT_CONTEXT, { ...parent, isRemote: true });
}

/**
 * Returns the environment to use for the current call. If the call is sampled, the store's methods
 * are bound to its trace, so that scripts that run after an `await` also get spans. Otherwise the
 * context is returned unchanged.
 */
export function withTracedStore<Dependencies extends { readonly store: SessionStore }>(
  context: Dependencies,
): Dependencies {
  if (activeTraces().length === 0) return context;
  const operations = Object.entries(context.store) as [string, () => unknown][];
  const store = Object.fromEntries(operations.map(([name, run]) => [name, bindTraces(run)]));
  // Use a proxy, because a copy would not see changes when the configuration file is reloaded.
  return new Proxy(context, {
    get: (target, name): unknown => (name === "store" ? store : Reflect.get(target, name)),
  });
}
