// StreamValidations as a plain gRPC client sees it (P-120, S-64).

import { connect, constants } from "node:http2";

import { type AuthorityContext, createAuthorityContext } from "#server/authority/context.ts";
import type { Authority, AuthorityOptions } from "#server/authority/create-authority.ts";
import { createGrpcServer } from "#server/authority/grpc-server.ts";
import { ItemStreamRegistry } from "#server/rpc/pipeline/item-stream-registry.ts";
import { StoreUnavailableError } from "#server/store/store-error.ts";
import { bind } from "#server/transport/bind.ts";
import {
  ListAuditEventsRequest,
  RevocationReason,
  SessionServiceService,
  StreamValidationsRequest,
  StreamValidationsResponse,
  TouchMode,
} from "@coatcheck/proto";
import { ServerCredentials } from "@grpc/grpc-js";
import { trace } from "@opentelemetry/api";
import { describe, expect, it, onTestFinished, vi } from "vitest";

import { grpcMessage } from "../../kit/clients/http2-frames.ts";
import { type SessionApi, invoke } from "../../kit/clients/session-api.ts";
import { TestValidationStream } from "../../kit/clients/validation-stream.ts";
import {
  callersSection,
  keyedCaller,
  newServiceKey,
  type TestCaller,
} from "../../kit/deployment/callers.ts";
import type { InstanceOptions } from "../../kit/deployment/deployment.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { type Intercept, wrappedStore } from "../../kit/store/wrapped-store.ts";
import { metricValue, scrape } from "../../kit/telemetry/prometheus.ts";
import { traceService } from "../../kit/telemetry/service-traces.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ManualClock } from "../../kit/time/manual-clock.ts";

const ITEM_METHOD = SessionServiceService.validateSession.path.slice(1);
const STREAM_PATH = SessionServiceService.streamValidations.path;
const LARGE = new Map([["large", "x".repeat(8000)]]);

function apiAt(address: string, serviceKey?: string): SessionApi {
  return deployment.api(address, { serviceKey });
}

/** Starts an authority with one session. `hold` makes validations wait in front of the store. */
async function start(options: InstanceOptions = {}, serviceKey?: string) {
  const intercept: Intercept = {};
  const authority = await deployment.startAuthority({
    createStore: wrappedStore(intercept),
    metricsListen: { host: "127.0.0.1", port: 0 },
    ...options,
  });
  const api = apiAt(authority.address, serviceKey);
  const { token } = await api.create();
  function hold(): { count: number; release: () => void } {
    const waiting: (() => void)[] = [];
    const held = {
      count: 0,
      release: () => {
        intercept.before = undefined;
        for (const resume of waiting) resume();
      },
    };
    intercept.before = async (method) => {
      if (method !== "validate") return;
      held.count += 1;
      await new Promise<void>((resolve) => waiting.push(resolve));
    };
    return held;
  }
  return { authority, api, token, intercept, hold };
}

/** Serves only the handlers, with a context that the test has built. */
async function serve(context: AuthorityContext): Promise<SessionApi> {
  const server = createGrpcServer(context, {});
  const listen = { host: "127.0.0.1", port: 0 };
  const { address } = await bind(server, listen, ServerCredentials.createInsecure());
  onTestFinished(() => {
    server.forceShutdown();
  });
  return apiAt(address);
}

async function metric(
  authority: Authority,
  name: string,
  labels: Record<string, string> = {},
): Promise<number | undefined> {
  return metricValue((await scrape(authority.metricsAddress ?? "")).text, name, labels);
}

async function callCount(authority: Authority, method: string, code: string) {
  const labels = { rpc_method: method, rpc_response_status_code: code };
  return await metric(authority, "rpc_server_call_duration_count", labels);
}

function copies<Value>(length: number, value: Value): Value[] {
  return Array.from({ length }, () => value);
}

describe("the items of a validation stream", () => {
  it("get the same responses as unary calls", async () => {
    const { api, token } = await start({ clock: new ManualClock() });
    const { session, tokenFamily, asOf } = await api.validate(token);
    const requests = [
      { token },
      { token: "malformed" },
      { token, tenantId: "globex" },
      { token, tenantId: "", anyTenant: { tenantIds: [] } },
      { token, minRevision: asOf },
      { token, requirements: { minAal: 2, requiredAmr: [], maxAuthAge: undefined } },
      {
        token: "",
        touch: TouchMode.PEEK,
        followed: { sessionId: session?.sessionId ?? "", tokenFamily },
      },
    ];
    const stream = new TestValidationStream(api);

    stream.send(requests);
    stream.call.end();

    expect(await stream.ended).toBe("OK");
    const expected = await Promise.all(requests.map((one) => api.validate(one.token, one)));
    expect(stream.results.sort((a, b) => a.id - b.id)).toEqual(
      expected.map((value, index) => ({ id: index + 1, result: { $case: "response", value } })),
    );
  });

  it("fail individually", async () => {
    const { api, token, intercept } = await start();
    const stream = new TestValidationStream(api);

    expect(await stream.validate({ token, tenantId: "" })).toBe("INVALID_FIELD");
    expect(await stream.validate({}, { request: undefined })).toBe("INVALID_FIELD");
    intercept.before = () => {
      throw new StoreUnavailableError("unreachable", "no");
    };
    expect(await stream.validate({ token })).toBe("STORE_UNAVAILABLE");
    intercept.before = undefined;
    expect(await stream.validate({ token })).toBe("VALID");
  });

  it("see a revocation that was confirmed before they were sent (R1)", async () => {
    const { api, token } = await start();
    const stream = new TestValidationStream(api);
    expect(await stream.validate({ token })).toBe("VALID");

    await api.revoke({ target: { $case: "token", value: token }, reason: RevocationReason.ADMIN });

    expect(await stream.validate({ token })).toBe("REVOKED");
  });

  it("share responses, which are limited in size", async () => {
    const { api } = await start();
    const { token } = await api.create({ attributes: LARGE });
    const stream = await new TestValidationStream(api).untilGreeted();

    stream.send(copies(256, { token }));
    stream.call.end();

    expect(await stream.ended).toBe("OK");
    expect(new Set(stream.results.map(({ id }) => id)).size).toBe(256);
    expect(stream.results).toHaveLength(256);
    expect(stream.responses.length).toBeLessThan(12);
    for (const response of stream.responses) {
      expect(StreamValidationsResponse.encode(response).finish().length).toBeLessThan(260 * 1024);
    }
  });

  it("count towards the caller's limit, and stop counting even after a cancellation", async () => {
    const { authority, api, token, hold } = await start({ limits: { callsPerCallerMax: 2 } });
    const stream = new TestValidationStream(api);
    const held = hold();

    expect(await stream.outcomeOf(stream.send(copies(3, { token })))).toBe("RATE_LIMITED");
    expect(await metric(authority, "coatcheck_calls_in_flight")).toBe(2);
    stream.call.cancel();
    held.release();

    await eventually(async () => (await metric(authority, "coatcheck_calls_in_flight")) === 0);
  });

  it("are shed under overload, while a stream can still be opened", async () => {
    const { api, token, hold } = await start({ limits: { callsInFlightMax: 100 } });
    const held = hold();
    new TestValidationStream(api).send(copies(100, { token }));
    await eventually(() => held.count > 0);
    const stream = new TestValidationStream(api);

    expect(await stream.validate({ token })).toBe("OVERLOADED");
    held.release();
    expect(await stream.validate({ token })).toBe("VALID");
  });

  it("are not sent to the store after their deadline", async () => {
    const context = createAuthorityContext({});
    let nowMs = 0;
    const clock = { ...context.pipeline.clock, monotonicMs: () => (nowMs += 5) };
    const api = await serve({ ...context, pipeline: { ...context.pipeline, clock } });
    const { token } = await api.create();
    const stream = new TestValidationStream(api);

    expect(await stream.validate({ token }, { timeoutMs: 5 })).toBe("NOT_STARTED");
    expect(await api.validCount()).toBe(0);
    expect(await stream.validate({ token }, { timeoutMs: 60_000 })).toBe("VALID");
  });

  it("are measured as ValidateSession calls, and the stream only until it opens", async () => {
    const { authority, api, token } = await start();
    const stream = new TestValidationStream(api);

    await stream.outcomeOf(stream.send(copies(3, { token })));
    await stream.validate({ token, tenantId: "" });

    expect(await callCount(authority, ITEM_METHOD, "OK")).toBe(3);
    expect(await callCount(authority, ITEM_METHOD, "INVALID_ARGUMENT")).toBe(1);
    expect(await callCount(authority, STREAM_PATH.slice(1), "OK")).toBe(1);
  });

  it("are traced under their own traceparent", async () => {
    using traces = traceService();
    trace.setGlobalTracerProvider(traces.tracerProvider);
    onTestFinished(() => {
      trace.disable();
    });
    const otlp = { hasTraces: true, metrics: undefined, hasOwnDetectors: false };
    const stream = new TestValidationStream(await serve(createAuthorityContext({ otlp })));
    const [traceId, spanId] = ["ab".repeat(16), "cd".repeat(8)];

    await stream.validate({ token: "x" }, { traceparent: `00-${traceId}-${spanId}-00` });
    await stream.validate({ token: "x" }, { traceparent: `00-${traceId}-${spanId}-01` });

    expect(traces.spans()).toMatchObject([
      {
        name: ITEM_METHOD,
        parentSpanContext: { traceId, spanId },
        attributes: { "rpc.status_code": "OK" },
      },
    ]);
  });
});

describe("a validation stream", () => {
  it("lowers the credit of a connection that has carried a large session", async () => {
    const context = createAuthorityContext({
      policies: { default: { maxAttributeBytes: 65_536 } },
    });
    vi.spyOn(context.overloadControl.backpressure.budget, "slotsOf").mockReturnValue(256);
    const api = await serve(context);
    const { token } = await api.create({ attributes: new Map([["k", "v".repeat(65_535)]]) });
    const stream = await new TestValidationStream(api).untilGreeted();

    await stream.validate({ token });
    const next = await new TestValidationStream(api).untilGreeted();

    expect([...stream.responses, ...next.responses].map(({ credit }) => credit)).toEqual([
      256, 127, 127,
    ]);
  });

  it("sends the current credit at once and with every result", async () => {
    const context = createAuthorityContext({});
    let credit = 7;
    vi.spyOn(context.overloadControl.backpressure.budget, "slotsOf").mockImplementation(
      () => credit,
    );
    const api = await serve(context);
    const stream = await new TestValidationStream(api).untilGreeted();

    credit = 256;
    await stream.validate({ token: "x" });

    expect(stream.responses).toMatchObject([
      { items: [], credit: 7, retiring: false },
      { items: [{ id: 1 }], credit: 256, retiring: false },
    ]);
  });

  it.each([0, 1, 2])("fails on the id %i after the id 2", async (id) => {
    const stream = new TestValidationStream((await start()).api);

    stream.send(copies(2, { token: "x" }));
    stream.send([{ token: "x" }], { id });

    expect(await stream.ended).toMatchObject({ metadata: { field: "items.id" } });
    expect(stream.results).toHaveLength(2);
  });

  it("fails above 256 outstanding items, after the results of those", async () => {
    const { api, token, hold } = await start();
    const stream = new TestValidationStream(api);
    const held = hold();

    stream.send(copies(255, { token }));
    stream.send(copies(2, { token }));
    await eventually(() => held.count === 255);
    // This call follows both messages on the same connection.
    await api.create();
    held.release();

    expect(await stream.ended).toMatchObject({
      code: "INVALID_ARGUMENT",
      metadata: { field: "items" },
    });
    expect(stream.results).toHaveLength(255);
  });

  it("is refused above twice the caller's connection limit, until another one ends", async () => {
    const { api } = await start({ limits: { connectionsPerCallerMax: 1 } });
    const first = await new TestValidationStream(api).untilGreeted();
    await new TestValidationStream(api).untilGreeted();

    expect(await new TestValidationStream(api).ended).toMatchObject({
      reason: "RATE_LIMITED",
      metadata: { limit: "connections_per_caller_max", bound: "2" },
    });
    first.call.end();
    await first.ended;
    expect(await new TestValidationStream(api).validate({ token: "x" })).toBe("MALFORMED");
  });

  it("retires after 30 s without an item, and ends a second later", async () => {
    const context = createAuthorityContext({});
    const clock = new ManualClock();
    const itemStreams = new ItemStreamRegistry({ ...context, clock });
    const stream = new TestValidationStream(await serve({ ...context, itemStreams }));
    for (let round = 0; round < 3; round += 1) {
      await stream.validate({ token: "x" });
      clock.advance(29_000);
    }
    expect(stream.responses.filter(({ retiring }) => retiring)).toEqual([]);

    clock.advance(1000);
    await stream.untilRetiring();
    expect(await stream.validate({ token: "x" })).toBe("MALFORMED");
    clock.advance(1000);

    expect(await stream.ended).toMatchObject({ code: "UNAVAILABLE", reason: "DRAINING" });
  });

  it("retires when its connection reaches its maximum age", async () => {
    const { api } = await start({ connections: { ageMs: 500, ageGraceMs: 600_000 } });
    const stream = new TestValidationStream(api);

    await stream.untilRetiring();

    expect(await stream.ended).toMatchObject({ reason: "DRAINING" });
  });

  it("gets its outstanding results during a drain, whether or not it half-closes", async () => {
    const { authority, api, token, hold } = await start();
    const [halfClosing, stayingOpen] = [
      new TestValidationStream(api),
      new TestValidationStream(api),
    ];
    const held = hold();
    for (const stream of [halfClosing, stayingOpen]) stream.send([{ token }]);
    await eventually(() => held.count === 2);
    halfClosing.call.on("data", ({ retiring }: StreamValidationsResponse) => {
      if (retiring) halfClosing.call.end();
    });

    const drained = authority.drain();
    await stayingOpen.untilRetiring();
    held.release();
    await drained;

    expect([await halfClosing.outcomeOf(1), await stayingOpen.outcomeOf(1)]).toEqual([
      "VALID",
      "VALID",
    ]);
    expect(await halfClosing.ended).toBe("OK");
    expect(await stayingOpen.ended).toMatchObject({ reason: "DRAINING" });
  });
});

describe("the caller of a validation stream", () => {
  const root = keyedCaller("root", ["issuer", "auditor"], "*");
  const web = keyedCaller("web", ["validator"], ["acme"]);

  async function startWithCallers() {
    const started = await start({ configuration: callersSection([root, web]) }, root.key);
    const { authority, api } = started;
    return {
      ...started,
      stream: await new TestValidationStream(apiAt(authority.address, web.key)).untilGreeted(),
      configure: (...callers: TestCaller[]) => {
        authority.reconfigure(callersSection([root, ...callers]));
      },
      denials: () =>
        eventually(async () => {
          const list = api.admin.listAuditEvents.bind(api.admin);
          const { events } = await invoke(list, ListAuditEventsRequest.create());
          const denied = events.filter(({ statusCode }) => statusCode !== 0);
          return denied.length > 0 && denied;
        }),
    };
  }

  it("needs the validator role to open it", async () => {
    const { api, denials } = await startWithCallers();
    const stream = new TestValidationStream(api);
    stream.call.end();

    expect(await stream.ended).toMatchObject({ reason: "CALLER_NOT_ALLOWED" });
    expect(await denials()).toMatchObject([{ method: STREAM_PATH.slice(1), caller: "root" }]);
  });

  it("is denied an item of another tenant, which is audited", async () => {
    const { stream, token, denials } = await startWithCallers();

    expect(await stream.validate({ token, tenantId: "globex" })).toBe("CALLER_NOT_ALLOWED");
    expect(await stream.validate({ token })).toBe("VALID");
    expect(await denials()).toMatchObject([
      { method: ITEM_METHOD, caller: "web", tenantId: "globex" },
    ]);
  });

  it.each<[string, Partial<TestCaller>, string]>([
    ["role", { roles: ["issuer"] }, "CALLER_NOT_ALLOWED"],
    ["tenant", { tenants: ["globex"] }, "NOT_FOUND"],
  ])("loses and regains its %s with the next item", async (_, change, ofAnyTenant) => {
    const { stream, token, configure } = await startWithCallers();

    configure({ ...web, ...change });
    expect(await stream.validate({ token })).toBe("CALLER_NOT_ALLOWED");
    const anyTenant = { tenantIds: [] };
    expect(await stream.validate({ token, tenantId: "", anyTenant })).toBe(ofAnyTenant);

    configure(web);
    expect(await stream.validate({ token })).toBe("VALID");
  });

  it.each([
    ["its key is replaced", [{ ...web, key: newServiceKey() }]],
    ["it is removed", []],
  ])("gets only the results of earlier items once %s", async (_, callers) => {
    const { stream, token, configure, hold } = await startWithCallers();
    const held = hold();
    stream.send([{ token }]);
    await eventually(() => held.count === 1);

    configure(...callers);
    stream.send([{ token }]);
    await stream.untilRetiring();
    held.release();

    expect(await stream.ended).toMatchObject({ code: "UNAUTHENTICATED", reason: "CALLER_UNKNOWN" });
    expect(stream.results.map(({ id }) => id)).toEqual([1]);
  });
});

describe("the bytes of a validation stream", () => {
  const WAIT_MS = 5000;

  /** Opens the stream with bare HTTP/2. The authority's transfer timeouts use a manual clock. */
  async function startBare(limits: AuthorityOptions["limits"] = {}) {
    const clock = new ManualClock();
    const { authority, api } = await start({
      clock,
      limits: { transferWaitMaxMs: WAIT_MS, ...limits },
    });
    const connection = connect(`http://${authority.address}`).on("error", () => undefined);
    onTestFinished(() => {
      connection.destroy();
    });
    const headers = { ":method": "POST", ":path": STREAM_PATH, "content-type": "application/grpc" };
    const stream = connection.request(headers).on("error", () => undefined);
    const { token } = await api.create({ attributes: LARGE });
    let lastId = 0;
    function message(count: number): Buffer {
      const request = { tenantId: "acme", token };
      const items = Array.from({ length: count }, () => ({ id: ++lastId, request }));
      return grpcMessage(
        StreamValidationsRequest.encode(StreamValidationsRequest.create({ items })).finish(),
      );
    }
    async function untilHeld(isExpected: (bytes: number) => boolean): Promise<void> {
      await eventually(async () =>
        isExpected(Number(await metric(authority, "coatcheck_held_bytes"))),
      );
    }
    return { authority, api, clock, stream, message, untilHeld };
  }

  it("are counted and timed only while a message is incomplete", async () => {
    const { api, clock, stream, message, untilHeld } = await startBare();
    stream.resume();
    const [first, second] = [message(1), message(1)];

    stream.write(first.subarray(0, 3));
    await untilHeld((bytes) => bytes === 3);
    stream.write(first.subarray(3));
    await eventually(async () => (await api.validCount()) === 1);
    await untilHeld((bytes) => bytes === 0);
    clock.advance(2 * WAIT_MS);

    stream.write(Buffer.concat([second, message(1).subarray(0, 20)]));
    await eventually(async () => (await api.validCount()) === 2);
    await untilHeld((bytes) => bytes === 20);
    clock.advance(WAIT_MS - 1);
    stream.write(Buffer.alloc(1));
    await untilHeld((bytes) => bytes === 21);
    clock.advance(1);

    await eventually(() => stream.closed);
    expect(stream.rstCode).toBe(constants.NGHTTP2_ENHANCE_YOUR_CALM);
    await untilHeld((bytes) => bytes === 0);
  });

  it("include all unread results, until the stream is reset", async () => {
    const { clock, stream, message, untilHeld } = await startBare();

    stream.write(message(256));
    await untilHeld((bytes) => bytes > 200 * 8000);
    await eventually(() => {
      clock.advance(WAIT_MS);
      return stream.closed;
    });

    expect(stream.rstCode).toBe(constants.NGHTTP2_ENHANCE_YOUR_CALM);
    await untilHeld((bytes) => bytes === 0);
  });

  it("do not grow with further items from a client that does not read", async () => {
    const { api, stream, message, untilHeld } = await startBare();
    stream.write(message(256));
    await untilHeld((bytes) => bytes > 200 * 8000);

    await new Promise((resolve) => stream.write(message(256), resolve));
    await api.stats();
    const trailers = new Promise((resolve) => stream.once("trailers", resolve));
    stream.resume();

    expect(await trailers).toMatchObject({ "grpc-status": "3" });
    expect(await api.validCount()).toBe(256);
  });

  it("fail the stream with a clear error if they cannot be decoded", async () => {
    const { stream } = await startBare();
    const trailers = new Promise((resolve) => stream.once("trailers", resolve));

    stream.resume().write(grpcMessage(Buffer.from([0x0a, 0xff, 0xff])));

    expect(await trailers).toMatchObject({
      "grpc-status": "3",
      "grpc-message": expect.stringContaining("valid%20protobuf%20encoding") as string,
    });
  });
});
