// The write streams as a plain gRPC client sees them (P-120, S-64). stream-validations.test.ts
// covers the life cycle that all item streams share.

import { StoreUnavailableError } from "#server/store/store-error.ts";
import {
  ListAuditEventsRequest,
  Propagation,
  RevocationReason,
  RotationTrigger,
  SessionServiceService,
  ValidationOutcome,
} from "@coatcheck/proto";
import { encodeRequestFrames, ITEM_FIELDS } from "@coatcheck/proto/internal/item-frames";
import { describe, expect, it, onTestFinished } from "vitest";

import { failure, invoke, readDetails } from "../../kit/clients/session-api.ts";
import { TestValidationStream } from "../../kit/clients/validation-stream.ts";
import {
  STREAM_OF,
  streamWrite,
  TestWriteStream,
  type Write,
} from "../../kit/clients/write-stream.ts";
import { callersSection, newServiceKey } from "../../kit/deployment/callers.ts";
import type { InstanceOptions } from "../../kit/deployment/deployment.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { type Intercept, wrappedStore } from "../../kit/store/wrapped-store.ts";
import { metricValue, scrape } from "../../kit/telemetry/prometheus.ts";
import { eventually } from "../../kit/time/eventually.ts";

const SERVICE = "coatcheck.v1.SessionService";

async function start(options: InstanceOptions = {}, serviceKey?: string) {
  const intercept: Intercept = {};
  const authority = await deployment.startAuthority({
    createStore: wrappedStore(intercept),
    metricsListen: { host: "127.0.0.1", port: 0 },
    ...options,
  });
  const api = deployment.api(authority.address, { serviceKey });
  /** Makes one operation wait in front of the store. */
  function hold(operation: string): { count: number; release: () => void } {
    const gate = Promise.withResolvers<undefined>();
    const held = {
      count: 0,
      release: () => {
        gate.resolve(undefined);
      },
    };
    intercept.before = async (method) => {
      if (method !== operation) return;
      held.count += 1;
      await gate.promise;
    };
    onTestFinished(held.release);
    return held;
  }
  async function metric(name: string, labels: Record<string, string> = {}) {
    return metricValue((await scrape(authority.metricsAddress ?? "")).text, name, labels);
  }
  async function callCount(method: string, code = "OK") {
    const labels = { rpc_method: `${SERVICE}/${method}`, rpc_response_status_code: code };
    return await metric("rpc_server_call_duration_count", labels);
  }
  const issuer = new TestWriteStream(api, "streamIssuerWrites");
  return { authority, api, issuer, intercept, hold, metric, callCount };
}

function creation(subject: string, fields: object = {}): Write {
  return { $case: "createSession", value: { tenantId: "acme", subject, ...fields } };
}

function creations(length: number, fields: object = {}): Write[] {
  return Array.from({ length }, (_, index) => creation(`user-${index}`, fields));
}

function revocation(token: string, propagation: Propagation = Propagation.COMMITTED): Write {
  const target = { $case: "token", value: token } as const;
  return { $case: "revokeSession", value: { target, propagation, reason: RevocationReason.ADMIN } };
}

describe("the items of a write stream", () => {
  it("have the effect of their unary calls, and are measured under their names", async () => {
    const { api, callCount } = await start();
    const created = await streamWrite(api, creation("ada"));
    if (created.$case !== "createSession") throw new Error("The session was not created");
    const { token, session } = created.value;
    const sessionId = session?.sessionId ?? "";
    const touch = { sessionId, tokenSha256: Buffer.alloc(32), idleFor: undefined, tenantId: "" };
    const writes: [Write, object][] = [
      [
        { $case: "updateSession", value: { sessionId, set: new Map([["plan", "gold"]]) } },
        { session: { attributes: new Map([["plan", "gold"]]) } },
      ],
      [
        { $case: "touchSessions", value: { items: [touch] } },
        { outcomes: [ValidationOutcome.NOT_FOUND] },
      ],
      [
        { $case: "rotateSession", value: { token, trigger: RotationTrigger.PERIODIC } },
        { outcome: ValidationOutcome.VALID },
      ],
      [revocation(token), { found: true }],
      [
        {
          $case: "revokeSubjectSessions",
          value: { tenantId: "acme", subject: "ada", reason: RevocationReason.ADMIN },
        },
        { achieved: Propagation.COMMITTED },
      ],
    ];

    for (const [write, value] of writes)
      expect(await streamWrite(api, write)).toMatchObject({ $case: write.$case, value });

    expect((await api.validate(token)).outcome).toBe(ValidationOutcome.REVOKED);
    for (const name of Object.keys(STREAM_OF) as Write["$case"][])
      expect(await callCount(SessionServiceService[name].path.split("/")[2] ?? ""), name).toBe(1);
  });

  it("share their idempotency records with unary calls", async () => {
    const { api } = await start();
    const fields = { requestId: "login-1", retrySecret: Buffer.alloc(32, 7) };

    const streamed = await streamWrite(api, creation("ada", fields));
    const { token } = await api.create({ subject: "ada", ...fields });

    expect(streamed.value).toMatchObject({ token });
  });

  it("fail individually, with the details of their unary calls", async () => {
    const { api, issuer, intercept } = await start();
    const { reason, metadata } = await failure(api.create({ tenantId: "" }));

    issuer.send([creation("ada", { tenantId: "" }), creation("bob")]);

    const result = await issuer.resultOf(1);
    expect(result.$case === "status" && readDetails(result.value)).toMatchObject({
      reason,
      metadata,
    });
    expect(await issuer.outcomeOf(2)).toBe("OK");
    intercept.before = () => Promise.reject(new StoreUnavailableError("gone", "unknown"));
    expect(await issuer.outcomeOf(issuer.send([creation("cy")]))).toBe("STORE_OUTCOME_UNKNOWN");
  });

  it("fail alone if their request is undecodable or of another stream", async () => {
    const { issuer } = await start();
    const frame = { timeoutMs: 0, traceparent: "", field: ITEM_FIELDS.createSession };
    const { requestSerialize } = SessionServiceService.createSession;
    const bytes = requestSerialize({ tenantId: "acme", subject: "ada" });

    issuer.call.write(
      encodeRequestFrames([
        { ...frame, id: 1, bytes: Buffer.from([0x0a, 0xff]) },
        { ...frame, id: 2, bytes, field: ITEM_FIELDS.validateSession },
        { ...frame, id: 3, bytes },
      ]),
    );

    const outcomes = await Promise.all([1, 2, 3].map((id) => issuer.outcomeOf(id)));
    expect(outcomes).toEqual(["INVALID_FIELD", "INVALID_FIELD", "OK"]);
  });

  it("are not served on a validation stream", async () => {
    const { api, callCount } = await start();
    const stream = new TestValidationStream(api);
    const { path, requestSerialize } = SessionServiceService.streamIssuerWrites;
    const bytes = requestSerialize({ items: [{ id: 1, request: creation("ada") }] } as never);
    const call = api.client.makeBidiStreamRequest(
      path.replace("IssuerWrites", "Validations"),
      (message: Buffer) => message,
      SessionServiceService.streamValidations.responseDeserialize,
    );
    call.on("data", (response: (typeof stream.responses)[number]) =>
      stream.responses.push(response),
    );

    call.end(bytes);

    expect(await stream.outcomeOf(1)).toBe("INVALID_FIELD");
    expect(await callCount("CreateSession")).toBeUndefined();
  });

  it("do not write after their deadline", async () => {
    const { api, issuer, hold } = await start();
    const { token } = await api.create();
    const held = hold("read");
    const value = { token, trigger: RotationTrigger.LOGIN, aal: 2 };

    const id = issuer.send([{ $case: "rotateSession", value }], { timeoutMs: 200 });
    await eventually(() => held.count + issuer.results.length > 0);
    const lateAtMs = performance.now() + 200;
    await eventually(() => performance.now() > lateAtMs);
    held.release();

    expect(await issuer.outcomeOf(id)).toBe("NOT_STARTED");
    expect((await api.validate(token)).outcome).toBe(ValidationOutcome.VALID);
  });

  it("are shed in the class of their unary calls", async () => {
    const { api, issuer, hold } = await start({ limits: { callsInFlightMax: 20 } });
    const { token } = await api.create();
    const held = hold("create");

    const last = issuer.send(creations(16));

    expect(await issuer.outcomeOf(last)).toBe("OVERLOADED");
    expect(held.count).toBe(12);
    expect((await streamWrite(api, revocation(token))).value).toMatchObject({ found: true });
  });

  it("weigh by their size, and count as held bytes until they are served", async () => {
    const { issuer, hold, metric } = await start({ limits: { callsPerCallerMax: 4 } });
    const held = hold("create");
    const attributes = new Map([["large", "x".repeat(8000)]]);

    expect(await issuer.outcomeOf(issuer.send(creations(3, { attributes })))).toBe("RATE_LIMITED");

    expect(await metric("coatcheck_held_bytes")).toBeGreaterThan(24_000);
    held.release();
    await eventually(async () => (await metric("coatcheck_held_bytes")) === 0);
  });

  it("are denied for another tenant, which is audited under the unary method", async () => {
    const key = newServiceKey();
    const roles = ["issuer", "auditor"] as const;
    const configuration = callersSection([
      { name: "web", roles, tenants: ["acme"], key },
      { name: "audit", roles, tenants: "*", key: `${key}x` },
    ]);
    const { authority, issuer } = await start({ configuration }, key);
    const { admin } = deployment.api(authority.address, { serviceKey: `${key}x` });

    const id = issuer.send([creation("ada", { tenantId: "globex" })]);

    expect(await issuer.outcomeOf(id)).toBe("CALLER_NOT_ALLOWED");
    const entry = await eventually(async () => {
      const list = admin.listAuditEvents.bind(admin);
      return (await invoke(list, ListAuditEventsRequest.create())).events[0];
    });
    expect(entry).toMatchObject({
      method: `${SERVICE}/CreateSession`,
      caller: "web",
      tenantId: "globex",
    });
  });
});

describe("a revoker's stream (P-119)", () => {
  it("has the full credit while the budget limits other streams", async () => {
    const { api, issuer } = await start({ limits: { callsInFlightMax: 20 } });
    const revoker = new TestWriteStream(api, "streamRevokerWrites");

    const greetings = await Promise.all(
      [issuer, revoker].map((one) => eventually(() => one.responses[0])),
    );

    expect(greetings.map(({ credit }) => credit)).toEqual([9, 256]);
  });

  it("opens although the caller has all the other streams that it may", async () => {
    const { api, issuer } = await start({ limits: { connectionsPerCallerMax: 1 } });
    const second = new TestWriteStream(api, "streamIssuerWrites");
    await eventually(() => issuer.responses.length > 0 && second.responses.length > 0);

    expect(await new TestWriteStream(api, "streamIssuerWrites").ended).toMatchObject({
      reason: "RATE_LIMITED",
    });
    expect((await streamWrite(api, revocation("malformed"))).value).toMatchObject({ found: false });
  });

  it("serves other items while 200 wait for EVERYWHERE, and a drain ends their wait", async () => {
    const { authority, api, metric } = await start({ maxStalenessMs: 60_000, drainReconnectMs: 0 });
    const [first, second] = [await api.create(), await api.create()];
    const revoker = new TestWriteStream(api, "streamRevokerWrites");

    revoker.send(Array<Write>(200).fill(revocation(first.token, Propagation.EVERYWHERE)));

    expect(await revoker.outcomeOf(revoker.send([revocation(second.token)]))).toBe("OK");
    expect(revoker.results).toHaveLength(1);
    await eventually(async () => (await metric("coatcheck_calls_in_flight")) === 0);
    await authority.drain();
    expect(await revoker.ended).toMatchObject({ reason: "DRAINING" });
    expect(revoker.results.map(({ result }) => result?.value)).toMatchObject(
      Array(201).fill({ found: true, achieved: Propagation.COMMITTED }),
    );
  });
});

describe("an authority without write streams", () => {
  it("refuses all three, and still streams validations", async () => {
    const { api } = await start({ noWriteStreams: true });

    for (const method of new Set(Object.values(STREAM_OF)))
      expect(await new TestWriteStream(api, method).ended).toMatchObject({ code: "UNIMPLEMENTED" });
    expect(await new TestValidationStream(api).validate({ token: "x" })).toBe("MALFORMED");
  });
});
