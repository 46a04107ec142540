import type { SessionAuthorityError } from "#client/base/errors.ts";
import { reportFullProxy } from "#client/transport/proxy-failure.ts";
import { withRetries } from "#client/transport/retry.ts";
import { fromServiceError, neverConnected } from "#client/transport/service-error.ts";
import { SyncStreams } from "#client/transport/sync-stream.ts";
import { type CallContext, toCallError } from "#client/transport/unary-call.ts";
import type { RevocationServiceClient } from "@coatcheck/proto";
import {
  type InterceptingListener,
  type InterceptorOptions,
  Metadata,
  type NextCall,
  status,
} from "@grpc/grpc-js";
import { describe, expect, it, vi } from "vitest";

import { ManualClock } from "../../../kit/time/manual-clock.ts";
import { createHarness } from "../support/client-harness.ts";
import { FakeValidationChannel } from "../support/fake-validation-streams.ts";

const ENVOY = "upstream connect error or disconnect/reset before headers. reset reason:";
const OVERFLOW = `${ENVOY} overflow`;
const BAD_GATEWAY = "Received HTTP status code 502";
const REFUSED = "Stream refused by server";
const WRITE_RESET = "Write error: Stream closed with error code NGHTTP2_";

function failure(details: string, code = status.UNAVAILABLE): SessionAuthorityError {
  return fromServiceError(
    "M",
    Object.assign(new Error(), { code, details, metadata: new Metadata() }),
  );
}

describe("a proxy's failure", () => {
  it.each([
    [OVERFLOW, status.UNAVAILABLE, /Envoy.*max_requests/],
    ["Received HTTP status code 500", status.UNKNOWN, /proxy.*worker_connections/],
    [`${ENVOY} remote connection failure`, status.UNAVAILABLE, /proxy.*instance that it chose/],
    [BAD_GATEWAY, status.UNAVAILABLE, /proxy.*instance that it chose/],
    ["Received RST_STREAM with code 0 (Call ended without gRPC status)", status.INTERNAL, /proxy/],
    ["Call cancelled", status.CANCELLED, /proxy/],
  ])("names the proxy, and is retried: %s", (details, code, message) => {
    const error = failure(details, code);

    expect(error).toMatchObject({ reason: "unreachable", applied: "unknown", retryable: true });
    expect(error.message).toMatch(message);
  });
});

describe("a failure that a full proxy and the authority can both cause", () => {
  const HINT = /a full proxy is one possible cause.*worker_connections/;

  it.each([
    ["connection-closed", true],
    ["connection-failed", true],
    ["connection-refused", false],
  ] as const)("names the proxy as a possible cause: %s, %s", (cause, isNamed) => {
    expect(HINT.test(neverConnected("M", cause).message)).toBe(isNamed);
  });

  it("names the proxy as a possible cause of a lost connection", () => {
    const error = failure("Connection dropped");

    expect(error).toMatchObject({ connectionFailure: "connection-lost", applied: "unknown" });
    expect(error.message).toMatch(HINT);
  });

  it("names the proxy as a possible cause of a refused stream", () => {
    const refusal = { code: status.UNAVAILABLE, details: REFUSED, metadata: new Metadata() };
    const started = {} as Parameters<typeof toCallError>[2];

    const error = toCallError("M", Object.assign(new Error(), refusal), started);

    expect(error).toMatchObject({ reason: "overloaded", applied: "no", retryable: true });
    expect(error.message).toMatch(HINT);
  });
});

describe("a failed write", () => {
  it.each([
    [`${WRITE_RESET}REFUSED_STREAM`, ["overloaded", "no"], /full proxy/],
    [`${WRITE_RESET}INTERNAL_ERROR`, ["unreachable", "unknown"], /reset the call/],
    [`${WRITE_RESET}ENHANCE_YOUR_CALM`, ["overloaded", "unknown"], /exhausted/],
    // The error code of a GOAWAY does not show whether the peer has processed this stream.
    ["Write error: Session closed with error code 7", ["unreachable", "unknown"], /was lost/],
    ["Write error: read ECONNRESET", ["unreachable", "unknown"], /was lost/],
  ])("is reported by its cause: %s", (details, [reason, applied], message) => {
    const failed = { code: status.UNAVAILABLE, details, metadata: new Metadata() };
    const sent = {
      client: { getChannel: () => ({ getTarget: () => "target" }) },
      call: { getPeer: () => "peer" },
    } as Parameters<typeof toCallError>[2];

    const error = toCallError("M", Object.assign(new Error(), failed), sent);

    expect(error).toMatchObject({ reason, applied });
    expect(error.message).toMatch(message);
  });
});

describe("refused streams (P-128)", () => {
  /** Makes each group of concurrent calls end with these details. Returns the number of reports. */
  function reportsAfter(...groups: readonly (readonly string[])[]): number {
    const onFull = vi.fn();
    const intercept = reportFullProxy(new Set([onFull]));
    for (const group of groups) {
      const listeners: InterceptingListener[] = [];
      const call = { start: (_: Metadata, each: InterceptingListener) => listeners.push(each) };
      const nextCall = (() => call) as unknown as NextCall;
      while (listeners.length < group.length) {
        intercept({} as InterceptorOptions, nextCall).start(new Metadata());
      }
      for (const [at, details] of group.entries()) {
        listeners[at]?.onReceiveStatus({
          code: status.UNAVAILABLE,
          details,
          metadata: new Metadata(),
        });
      }
    }
    return onFull.mock.calls.length;
  }

  it("mean a full proxy from the third in a row on an idle channel", () => {
    expect(reportsAfter([REFUSED], [REFUSED])).toBe(0);
    expect(reportsAfter([REFUSED], [REFUSED], [REFUSED])).toBe(1);
  });

  it("count if they interrupt a write", () => {
    expect(reportsAfter([REFUSED], [`${WRITE_RESET}REFUSED_STREAM`], [REFUSED])).toBe(1);
  });

  it.each(["Connection dropped", "Write error: read ECONNRESET", `${WRITE_RESET}INTERNAL_ERROR`])(
    "do not include the calls of a killed instance: %s",
    (details) => {
      expect(reportsAfter([details], [details], [details])).toBe(0);
    },
  );

  it("count once if a stopping or overloaded instance refuses concurrent calls", () => {
    expect(reportsAfter([REFUSED, REFUSED, REFUSED, REFUSED])).toBe(0);
  });

  it("do not add up over several restarts", () => {
    expect(reportsAfter([REFUSED], ["OK"], [REFUSED], ["OK"], [REFUSED])).toBe(0);
  });
});

describe("a call whose retry budget is spent (P-86)", () => {
  function start() {
    const clock = new ManualClock();
    const { retries } = new FakeValidationChannel().context(clock);
    while (retries.budget.spend());
    /** Lets every attempt fail, and returns their times. It takes one second. */
    async function attemptsAfter(details: string): Promise<number[]> {
      const startMs = clock.monotonicMs();
      const times: number[] = [];
      withRetries(retries, 1_000, () => {
        times.push(clock.monotonicMs() - startMs);
        return Promise.reject(failure(details));
      }).catch(() => undefined);
      await clock.advanceAsync(1_000);
      return times;
    }
    return { clock, retries, attemptsAfter };
  }

  it("has 20 attempts if a proxy loses an instance, but not in a total outage", async () => {
    const { clock, retries, attemptsAfter } = start();

    expect(await attemptsAfter(BAD_GATEWAY)).toHaveLength(20);
    expect(await attemptsAfter(BAD_GATEWAY)).toHaveLength(1);
    retries.budget.credit();
    expect(await attemptsAfter(BAD_GATEWAY)).toHaveLength(20);
    clock.advance(5_000);
    expect(await attemptsAfter(BAD_GATEWAY)).toHaveLength(20);
  });

  it("cannot multiply the load on a proxy that refuses most calls", async () => {
    const { retries, attemptsAfter } = start();
    let attempts = 0;

    for (let call = 0; call < 70; call += 1) {
      retries.budget.credit();
      attempts = (await attemptsAfter(BAD_GATEWAY)).length;
    }

    expect(attempts).toBe(3);
  });

  it("has three attempts at a full proxy, with time for a stream to end in between", async () => {
    expect(await start().attemptsAfter(OVERFLOW)).toEqual([0, 60, 180]);
  });

  it.each([
    "Received HTTP status code 429",
    "Received HTTP status code 503",
    `${ENVOY} remote refused stream reset`,
  ])("is not retried after a rate limit or backpressure: %s", async (details) => {
    expect(await start().attemptsAfter(details)).toHaveLength(1);
  });
});

describe("after a full proxy has refused a call (P-128)", () => {
  it("the Sync stream is given up for some minutes, with one warning", () => {
    const clock = new ManualClock();
    const channel = new FakeValidationChannel();
    Object.assign(channel.client, { getChannel: () => ({ getConnectivityState: vi.fn() }) });
    const logger = { info: vi.fn(), warn: vi.fn() };
    const context = { ...channel.context(clock), logger, onProxyFull: new Set<() => void>() };
    const streams = new SyncStreams(context as unknown as CallContext<RevocationServiceClient>);
    streams.maintain();
    channel.last.respond();

    for (const giveUp of [...context.onProxyFull, ...context.onProxyFull]) giveUp();

    expect([channel.last.state, streams.ready]).toEqual(["half-closed", undefined]);
    expect(logger.warn).toHaveBeenCalledOnce();
    clock.advance(269_999);
    streams.maintain();
    expect(channel.calls).toHaveLength(1);
    clock.advance(1);
    streams.maintain();
    expect(channel.calls).toHaveLength(2);
  });

  it("a refused watch stream leaves the free places to other calls for a while", async () => {
    await using harness = await createHarness();
    const { transport, clock } = harness;

    transport.lastStream.listener.onEnd(failure(OVERFLOW));

    await clock.advanceAsync(15_000);
    expect(transport.streams).toHaveLength(1);
    await clock.advanceAsync(15_000);
    expect(transport.streams).toHaveLength(2);
  });
});
