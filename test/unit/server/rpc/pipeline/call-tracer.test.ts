import { CallTracer } from "#server/rpc/pipeline/call-tracer.ts";
import { inSteps, SESSIONS_PER_STEP } from "#server/store/steps.ts";
import { StoreFullError } from "#server/store/store-error.ts";
import { activeTraces, traceScript, withTraces } from "#server/tracing/active-traces.ts";
import { Metadata } from "@grpc/grpc-js";
import { SpanStatusCode } from "@opentelemetry/api";
import { afterEach, beforeEach, describe, expect, it } from "vitest";

import { traceService } from "../../../../kit/telemetry/service-traces.ts";
import { ManualClock } from "../../../../kit/time/manual-clock.ts";

const TRACE_ID = "ab".repeat(16);
const PARENT = `00-${TRACE_ID}-${"cd".repeat(8)}`;

const clock = new ManualClock();
let traces: ReturnType<typeof traceService>;
let tracer: CallTracer;

beforeEach(() => {
  traces = traceService();
  tracer = new CallTracer({ tracer: traces.tracerProvider.getTracer(""), clock, callsMax: 3 });
});

afterEach(() => {
  traces[Symbol.dispose]();
});

function call(
  headers: Record<string, string> = {},
  method = "SessionService/ValidateSession",
): Parameters<CallTracer["start"]>[0] {
  const metadata = Metadata.fromHttp2Headers(headers);
  return { metadata, cancelled: false, getPath: () => `/coatcheck.v1.${method}` };
}

describe("CallTracer", () => {
  it("traces no more calls in a second than its limit, whatever callers ask for (S-60)", () => {
    function flood(flags: string): number {
      const calls = Array.from({ length: 50 }, () => call({ traceparent: `${PARENT}-${flags}` }));
      return calls.filter((each) => tracer.start(each) !== undefined).length;
    }

    expect(flood("00")).toBe(0);
    expect(flood("01")).toBe(3);
    clock.advance(999);
    expect(flood("01")).toBe(0);
    clock.advance(60_000);
    expect(flood("01")).toBe(3);
    expect(tracer.traced).toBe(6);
  });

  it("records at most 32 script spans for a call with many steps (S-60)", async () => {
    const long = call();
    const items = Array.from({ length: 40 * SESSIONS_PER_STEP });

    await tracer
      .start(long)
      ?.run(() =>
        inSteps(items, (part) =>
          traceScript("step", { partition: 0 }, () => Promise.resolve(part)),
        ),
      );
    tracer.end(long);

    expect(traces.spans()).toHaveLength(33);
    expect(traces.spans().at(-1)?.attributes["coatcheck.scripts"]).toBe(40);
  });

  it("leaves no trace active for the next call", () => {
    const span = tracer.start(call());

    expect(span?.run(activeTraces)).toEqual([span]);
    expect(activeTraces()).toEqual([]);
  });

  it("gives each call that shares a script a span, without the text of its error (S-59)", async () => {
    const batchedSpans = [call(), call()].flatMap((each) => tracer.start(each) ?? []);

    const run = withTraces([...batchedSpans, ...batchedSpans], () =>
      traceScript("shared", { partition: 0 }, () => Promise.reject(new StoreFullError("alice"))),
    );

    await expect(run).rejects.toThrow(StoreFullError);
    expect(traces.spans()).toHaveLength(2);
    expect(new Set(traces.spans().map((span) => span.spanContext().traceId)).size).toBe(2);
    for (const { attributes, status, events } of traces.spans()) {
      expect([attributes["error.type"], status, events]).toEqual([
        "StoreFullError",
        { code: SpanStatusCode.ERROR },
        [],
      ]);
    }
  });

  it("accepts only a well-formed traceparent from a caller, and no tracestate (S-59)", () => {
    for (const traceparent of [`${PARENT}-01`, `${PARENT}-alice`]) {
      const each = call({ traceparent, tracestate: "user=alice" });
      tracer.start(each);
      tracer.end(each);
    }

    const contexts = traces.spans().map((span) => span.spanContext());
    expect(contexts.map(({ traceId }) => traceId === TRACE_ID)).toEqual([true, false]);
    expect(contexts.map(({ traceState }) => traceState)).toEqual([undefined, undefined]);
  });

  it("does not trace Syncs, whether calls or items of a stream", () => {
    const sync = call({}, "RevocationService/SyncRevocations");

    expect(tracer.start(sync)).toBeUndefined();
    expect(tracer.startSpan(sync.getPath(), `${PARENT}-01`)).toBeUndefined();
  });
});
