import { createHash, randomBytes, randomUUID } from "node:crypto";
import { connect as connectHttp2 } from "node:http2";

import { formatToken, mintSessionId, randomSecret } from "#server/session/token.ts";
import {
  CreateSessionRequest,
  ListSessionsRequest,
  RevocationServiceClient,
  RevocationReason,
  RevokeSessionRequest,
  RotationTrigger,
  SessionServiceClient,
  TouchSessionsRequest,
  ValidateSessionRequest,
  ValidationOutcome,
  WatchRevocationsRequest,
} from "@coatcheck/proto";
import { type ClientOptions, credentials, InterceptingCall, status as Status } from "@grpc/grpc-js";
import { beforeEach, describe, expect, it } from "vitest";

import {
  type SessionApi,
  type Failure,
  failure,
  invoke,
  readDetails,
} from "../../kit/clients/session-api.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { heapBytes } from "../../kit/process/heap-bytes.ts";
import { wrappedStore } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { TestWatch } from "./watch-client.ts";

// Longer than any test.
const rateWindowMs = 3_600_000;

function makeKey(): { readonly key: string; readonly hash: string } {
  const key = randomBytes(32).toString("hex");
  return { key, hash: `sha256:${createHash("sha256").update(key).digest("hex")}` };
}

/** Sends a service key with every call, on a separate connection. */
function withKey(key: string): Partial<ClientOptions> {
  return {
    "grpc.use_local_subchannel_pool": 1,
    interceptors: [
      (options, next) =>
        new InterceptingCall(next(options), {
          start: (metadata, listener, proceed) => {
            metadata.set("authorization", `Bearer ${key}`);
            proceed(metadata, listener);
          },
        }),
    ],
  };
}

function client(address: string, options: Partial<ClientOptions> = {}): SessionServiceClient {
  return deployment.use(new SessionServiceClient(address, credentials.createInsecure(), options));
}

function expectRetryInfo(error: Failure, maxMs: number): void {
  expect(error.code).toBe("RESOURCE_EXHAUSTED");
  expect(error.retryAfterMs).toBeGreaterThan(0);
  expect(error.retryAfterMs).toBeLessThanOrEqual(maxMs);
}

describe("a flood from one caller at ten times its limit (S-39)", () => {
  it("is refused at the limit, leaves other callers alone, and may still revoke", async () => {
    const [greedy, modest] = [makeKey(), makeKey()];
    const { address } = await deployment.startAuthority({
      configuration: `
callers:
  - { name: greedy, roles: [issuer, validator, revoker], tenants: "*", service_key_hashes: ["${greedy.hash}"] }
  - { name: modest, roles: [issuer, validator, revoker], tenants: "*", service_key_hashes: ["${modest.hash}"] }
limits:
  creates_per_caller_max: 50
  creates_per_subject_max: 0
  misses_per_caller_max: 50
  calls_per_caller_max: 64
  rate_window: 1h
`,
    });
    const flood = client(address, withKey(greedy.key));
    const modestApi = client(address, withKey(modest.key));
    async function create(from: SessionServiceClient, subject: string) {
      const request = CreateSessionRequest.create({ tenantId: "acme", subject });
      return await invoke(from.createSession.bind(from), request);
    }
    async function validate(from: SessionServiceClient, token: string) {
      const request = ValidateSessionRequest.create({ tenantId: "acme", token });
      return await invoke(from.validateSession.bind(from), request);
    }
    const greedySession = await create(flood, "greedy");

    const floods = Array.from({ length: 500 }, (_, number) => create(flood, `subject-${number}`));
    const others: Promise<ValidationOutcome>[] = Array.from({ length: 40 }, async (_, number) => {
      const { token } = await create(modestApi, `modest-${number}`);
      return (await validate(modestApi, token)).outcome;
    });
    const revoked = invoke(
      flood.revokeSession.bind(flood),
      RevokeSessionRequest.create({
        target: { $case: "sessionId", value: greedySession.session?.sessionId ?? "" },
        reason: RevocationReason.USER_LOGOUT,
      }),
    );

    const results = await Promise.allSettled(floods);
    const refused = results.filter(({ status }) => status === "rejected");
    expect(await Promise.all(others)).toEqual(others.map(() => ValidationOutcome.VALID));
    expect((await revoked).found).toBe(true);
    // Some calls exceed the concurrency limit, and the rest exceed the rate limit.
    expect(results.length - refused.length).toBeLessThanOrEqual(49);
    await callUntilRefused(() => create(flood, "last"));
    expectRetryInfo(await failure(create(flood, "late")), rateWindowMs);
    expect(await failure(create(flood, "late"))).toMatchObject({
      reason: "RATE_LIMITED",
      metadata: { limit: "creates_per_caller_max", bound: "50" },
    });
    expect((await create(modestApi, "after")).token).not.toBe("");
  });

  it("is refused before its messages are read", async () => {
    const greedy = makeKey();
    const { promise: released, resolve: release }: PromiseWithResolvers<void> =
      Promise.withResolvers();
    let storeCalls = 0;
    const { address } = await deployment.startAuthority({
      configuration: `
callers:
  - { name: greedy, roles: [validator], tenants: "*", service_key_hashes: ["${greedy.hash}"] }
limits:
  calls_per_caller_max: 1
`,
      createStore: wrappedStore({
        before: async () => {
          storeCalls += 1;
          await released;
        },
      }),
    });
    const from = client(address, withKey(greedy.key));
    const token = formatToken(mintSessionId(0), randomSecret());
    const request = ValidateSessionRequest.create({ tenantId: "acme", token });
    const first = invoke(from.validateSession.bind(from), request);
    await eventually(() => storeCalls === 1);

    const connection = connectHttp2(`http://${address}`);
    const second = connection.request({
      ":method": "POST",
      ":path": "/coatcheck.v1.SessionService/ValidateSession",
      "content-type": "application/grpc",
      te: "trailers",
      authorization: `Bearer ${greedy.key}`,
    });
    // Only the start of a message is sent.
    second.write(Buffer.from([0, 0, 0, 1, 0]));
    const status = await new Promise((resolve) => {
      second.once("response", (headers) => {
        resolve(headers["grpc-status"]);
      });
    });
    connection.destroy();
    release();

    expect(Number(status)).toBe(Status.RESOURCE_EXHAUSTED);
    expect((await first).outcome).toBe(ValidationOutcome.NOT_FOUND);
  });

  // The fixed number of subject and session counters fills first. rate-limits.test.ts floods those.
  it("does not increase memory use (S-39)", async () => {
    const greedy = makeKey();
    const { address } = await deployment.startAuthority({
      configuration: `
callers:
  - { name: greedy, roles: [issuer, validator], tenants: "*", service_key_hashes: ["${greedy.hash}"] }
limits:
  creates_per_caller_max: 50
  creates_per_subject_max: 0
  misses_per_caller_max: 50
  misses_per_session_max: 0
  rate_window: 1h
`,
    });
    const from = client(address, withKey(greedy.key));
    let refused = 0;
    /** 500 creations and 500 wrong tokens, ten times what a window allows. */
    async function flood(): Promise<void> {
      for (let batch = 0; batch < 10; batch += 1) {
        const calls = Array.from({ length: 50 }, () => {
          const subject = randomBytes(100).toString("hex");
          const token = formatToken(mintSessionId(0), randomSecret());
          return [
            invoke(
              from.createSession.bind(from),
              CreateSessionRequest.create({ tenantId: "acme", subject }),
            ),
            invoke(
              from.validateSession.bind(from),
              ValidateSessionRequest.create({ tenantId: "acme", token }),
            ),
          ];
        });
        const settled = await Promise.allSettled(calls.flat());
        refused += settled.filter(({ status }) => status === "rejected").length;
      }
    }
    await flood();
    await flood();
    const before = await heapBytes();
    refused = 0;

    for (let round = 0; round < 8; round += 1) await flood();

    expect(refused).toBe(8_000);
    // Retaining a subject and a session id for each of 4,000 calls would take 3 MB.
    expect((await heapBytes()) - before).toBeLessThan(1_500_000);
  });

  async function callUntilRefused(call: () => Promise<unknown>): Promise<void> {
    for (let count = 0; count < 100; count += 1) {
      const isRefused = await call().then(
        () => false,
        () => true,
      );
      if (isRefused) return;
    }
    throw new Error("nothing was refused");
  }
});

describe("creations", () => {
  it("and logins of one subject are refused above the limit, without affecting other subjects", async () => {
    const { api } = await deployment.startAuthority({
      limits: { createsPerSubjectMax: 3, rateWindowMs },
    });
    const { token } = await api.create({ subject: "" });
    for (let count = 0; count < 3; count += 1) await api.create({ subject: "alice" });

    const login = {
      token,
      trigger: RotationTrigger.LOGIN,
      bindSubject: "alice",
    };
    const errors = [
      await failure(api.create({ subject: "alice" })),
      await failure(api.rotate(login)),
    ];

    for (const refused of errors) {
      expectRetryInfo(refused, rateWindowMs);
      expect(refused).toMatchObject({
        reason: "RATE_LIMITED",
        metadata: { limit: "creates_per_subject_max", bound: "3" },
      });
    }
    expect((await api.rotate({ ...login, bindSubject: "bob" })).token).not.toBe("");
    expect((await api.create({ tenantId: "globex", subject: "alice" })).token).not.toBe("");
  });

  it("are not limited for local callers by default", async () => {
    const { api } = await deployment.startAuthority();

    const created = await Promise.all(
      Array.from({ length: 200 }, () => api.create({ subject: "alice" })),
    );

    expect(created.filter(({ token }) => token !== "")).toHaveLength(200);
  });
});

describe("updates and rotations", () => {
  async function startWithMutationLimits(): Promise<SessionApi> {
    const limits = { changesPerCallerMax: 5, changesPerTenantMax: 3, rateWindowMs };
    return (await deployment.startAuthority({ limits })).api;
  }

  /** Updates a session with a new value each time. */
  async function update(api: SessionApi, sessionId: string, tenantId: string): Promise<void> {
    await api.update({ sessionId, tenantId, set: new Map([["n", randomUUID()]]) });
  }

  it("above the limits are refused and change nothing, while revocations still succeed", async () => {
    const api = await startWithMutationLimits();
    const { token, session } = await api.create({ tenantId: "acme" });
    const other = await api.create({ tenantId: "globex" });
    const sessionId = session?.sessionId ?? "";
    for (let count = 0; count < 3; count += 1) await update(api, sessionId, "acme");

    // Rotations have a counter of their own.
    const rotation = { token, tenantId: "acme", trigger: RotationTrigger.LOGIN };
    for (let count = 0; count < 3; count += 1) rotation.token = (await api.rotate(rotation)).token;
    const errors = [
      await failure(update(api, sessionId, "acme")),
      await failure(api.rotate(rotation)),
    ];
    for (let count = 0; count < 2; count += 1) {
      await update(api, other.session?.sessionId ?? "", "globex");
    }
    const ofCaller = await failure(update(api, other.session?.sessionId ?? "", "globex"));

    for (const refused of [...errors, ofCaller]) expectRetryInfo(refused, rateWindowMs);
    expect([...errors, ofCaller].map(({ metadata }) => metadata["limit"])).toEqual([
      "changes_per_tenant_max",
      "changes_per_tenant_max",
      "changes_per_caller_max",
    ]);
    expect((await api.get(sessionId)).session?.version).toBe(4n);
    expect((await api.revoke({ target: { $case: "token", value: rotation.token } })).found).toBe(
      true,
    );
  });

  it("that change nothing do not count, so that invalid requests cannot lock a user out", async () => {
    const api = await startWithMutationLimits();
    const { token } = await api.create({ tenantId: "acme" });
    for (let count = 0; count < 9; count += 1) {
      const garbage = formatToken(mintSessionId(0), randomSecret());
      await api.rotate({ token: garbage, tenantId: "acme", trigger: RotationTrigger.PERIODIC });
    }

    const rotated = await api.rotate({
      token,
      tenantId: "acme",
      trigger: RotationTrigger.PERIODIC,
    });

    expect(rotated.token).not.toBe("");
  });
});

describe("validations that find no session", () => {
  it("are refused above the limit, while a valid token is still accepted", async () => {
    const { api } = await deployment.startAuthority({
      limits: { missesPerSessionMax: 2, rateWindowMs },
    });
    const { token } = await api.create();
    const foreign = await api.create({ tenantId: "globex" });
    // Another tenant's token is well-formed, so only the store can reject it.
    for (let count = 0; count < 2; count += 1) {
      expect((await api.validate(foreign.token)).outcome).toBe(ValidationOutcome.NOT_FOUND);
    }

    const error = await failure(api.validate(foreign.token));
    const batch = await api.batch([{ token }, { token: foreign.token }]);

    expectRetryInfo(error, rateWindowMs);
    expect(error).toMatchObject({
      reason: "RATE_LIMITED",
      metadata: { limit: "misses_per_session_max" },
    });
    expect(
      batch.items.map(({ result }) =>
        result?.$case === "status" ? readDetails(result.value).reason : result?.$case,
      ),
    ).toEqual(["response", "RATE_LIMITED"]);
    expect((await api.validate(token)).outcome).toBe(ValidationOutcome.VALID);
    expect((await api.validate(foreign.token, { tenantId: "globex" })).outcome).toBe(
      ValidationOutcome.VALID,
    );
    expect((await api.validate("garbage")).outcome).toBe(ValidationOutcome.MALFORMED);
  });
});

describe("revocations of subjects without sessions", () => {
  it("have a limit, above which only revocations that end a session are accepted", async () => {
    const limits = { emptyRevocationsPerCallerMax: 2, rateWindowMs };
    const { api } = await deployment.startAuthority({ limits });
    for (const subject of ["a", "b"]) await api.revokeSubject({ subject });

    expect(await failure(api.revokeSubject({ subject: "c" }))).toMatchObject({
      reason: "RATE_LIMITED",
      metadata: { limit: "empty_revocations_per_caller_max", bound: "2" },
    });
    const scope = { $case: "deviceId", value: "lost" } as const;
    expect(await failure(api.revokeSubject({ subject: "c", scope }))).toMatchObject({
      reason: "RATE_LIMITED",
    });
    await api.create({
      subject: "c",
      device: { id: "lost", name: "", ipAddress: "", userAgent: "" },
    });
    expect((await api.revokeSubject({ subject: "c", scope })).revokedCountEstimate).toBe(1n);
    await api.create({ subject: "c" });
    expect((await api.revokeSubject({ subject: "c" })).revokedCountEstimate).toBe(1n);
  });
});

describe("watches", () => {
  it("of one address are refused above the limit, until one ends (S-40)", async () => {
    const { address } = await deployment.startAuthority({ limits: { streamsPerPeerMax: 2 } });
    const revocations = deployment.use(
      new RevocationServiceClient(address, credentials.createInsecure()),
    );
    function watch(): TestWatch {
      return new TestWatch(
        revocations.watchRevocations(WatchRevocationsRequest.create({ clientName: "test" })),
      );
    }
    const [first, second] = [watch(), watch()];
    await eventually(() => first.messages.length > 0 && second.messages.length > 0);

    const third = watch();
    await third.ended;
    expect(third.refusal).toMatchObject({
      code: "RESOURCE_EXHAUSTED",
      reason: "TOO_MANY_WATCHERS",
    });

    first.call.cancel();
    await first.ended;
    await eventually(async () => {
      const again = watch();
      await eventually(() => again.messages.length > 0 || again.refusal !== undefined);
      return again.refusal === undefined;
    });
    second.call.cancel();
  });
});

describe("connections", () => {
  it("above the limit are closed immediately, and the others stay open (S-40)", async () => {
    const { address } = await deployment.startAuthority({ limits: { connectionsMax: 2 } });
    const [first, second] = [deployment.api(address), deployment.api(address)];
    const { token } = await first.create();
    await second.validate(token);

    const third = connectHttp2(`http://${address}`);
    third.on("error", () => undefined);
    await new Promise((resolve) => third.once("close", resolve));

    expect((await first.validate(token)).outcome).toBe(ValidationOutcome.VALID);
    expect((await second.validate(token)).outcome).toBe(ValidationOutcome.VALID);
  });
});

describe("a request", () => {
  it("is accepted up to the size limit and refused above it (S-40)", async () => {
    const limit = 131_072;
    const { api } = await deployment.startAuthority({ limits: { receiveBytesMax: limit } });
    const empty = ListSessionsRequest.encode(
      ListSessionsRequest.create({ tenantId: "a", pageToken: "x".repeat(20_000) }),
    ).finish().length;
    function token(bytes: number): string {
      return "x".repeat(20_000 + bytes - empty);
    }

    const atLimit = await failure(
      api.list({ tenantId: "a", subject: "", pageToken: token(limit) }),
    );
    const refused = await failure(
      api.list({ tenantId: "a", subject: "", pageToken: token(limit + 1) }),
    );

    expect(atLimit.code).toBe("INVALID_ARGUMENT");
    expect(refused.code).toBe("RESOURCE_EXHAUSTED");
  });
});

describe("an instance whose store is slow", () => {
  let open: () => void;
  let opened: Promise<void>;
  let waiting: number;

  beforeEach(() => {
    waiting = 0;
    held = [];
    opened = new Promise((resolve) => (open = resolve));
  });

  /** Starts an instance that admits 16 concurrent calls, and whose store blocks until released. */
  async function startSlow(): Promise<{ readonly api: SessionApi; readonly address: string }> {
    const { address } = await deployment.startAuthority({
      limits: { callsInFlightMax: 16 },
      createStore: wrappedStore({
        before: async () => {
          waiting += 1;
          await opened;
        },
      }),
    });
    return { api: deployment.api(address), address };
  }

  let held: Promise<unknown>[];

  /** Raises the number of calls that wait for the store, using calls that are shed last. */
  async function fill(api: SessionApi, count: number): Promise<void> {
    while (held.length < count) held.push(api.revokeSubject());
    await eventually(() => waiting === count);
  }

  it("sheds List, Create, Touch and Validate in this order, and Revoke when nothing fits", async () => {
    const { api } = await startSlow();
    const token = formatToken(`00${"A".repeat(22)}`, "B".repeat(43));
    const probes: readonly (readonly [number, string, () => Promise<unknown>])[] = [
      [8, "list", () => api.list({ pageSize: 1 })],
      [10, "create", () => api.create()],
      [12, "touch", () => invoke(api.client.touchSessions.bind(api.client), touches())],
      [14, "validate", () => api.validate(token)],
      [16, "revoke", () => api.revokeSubject()],
    ];

    const order: string[] = [];
    for (const [count, name, call] of probes) {
      await fill(api, count);
      const error = await failure(call());
      expectRetryInfo(error, 750);
      expect(error).toMatchObject({ reason: "OVERLOADED", metadata: { shed: name } });
      order.push(name);
    }

    expect(order).toEqual(["list", "create", "touch", "validate", "revoke"]);
    open();
    await Promise.all(held);
    expect((await api.list()).sessions).toEqual([]);
    expect((await api.create()).token).not.toBe("");
  });

  it("weighs a batch by its items, and admits Syncs and revocations regardless of that weight", async () => {
    const { api } = await startSlow();
    const token = formatToken(`00${"A".repeat(22)}`, "B".repeat(43));
    const items = Array.from({ length: 14 }, () => ({ token }));
    held.push(api.batch(items));
    await eventually(() => waiting === items.length);

    expect(await failure(api.validate(token))).toMatchObject({
      reason: "OVERLOADED",
      metadata: { shed: "validate" },
    });
    held.push(api.revokeSubject());
    await eventually(() => waiting === items.length + 1);
    open();
    await Promise.all(held);
    expect((await api.batch([...items, ...items, ...items])).items).toHaveLength(42);
  });

  it("admits each method just below its shedding threshold", async () => {
    const { api } = await startSlow();
    const calls: readonly (readonly [number, () => Promise<unknown>])[] = [
      [8, () => api.list({ pageSize: 1 })],
      [10, () => api.create()],
      [12, () => invoke(api.client.touchSessions.bind(api.client), touches())],
      [16, () => api.revokeSubject()],
    ];

    for (const [count, call] of calls) {
      await fill(api, count - 1);
      held.push(call());
      await eventually(() => waiting === count);
    }

    open();
    await expect(Promise.all(held)).resolves.toHaveLength(16);
  });

  it("returns a retry delay, which the SDK passes to its caller", async () => {
    const { api, address } = await startSlow();
    const service = deployment.sdk(address);
    await fill(api, 14);

    const result = await service.validate(formatToken(`00${"A".repeat(22)}`, "B".repeat(43)));

    expect(result).toMatchObject({ kind: "unavailable", reason: "overloaded" });
    expect(result.kind === "unavailable" ? result.retryAfterMs : 0).toBeGreaterThanOrEqual(250);
    open();
    await Promise.all(held);
  });

  function touches(): TouchSessionsRequest {
    return TouchSessionsRequest.create({
      items: [
        {
          sessionId: `00${"A".repeat(22)}`,
          tokenSha256: Buffer.alloc(32),
          idleFor: { seconds: 0n, nanos: 0 },
        },
      ],
    });
  }
});

describe("a tenant of the configuration file", () => {
  it("creates under its own policies only, and up to its cap", async () => {
    const { address } = await deployment.startAuthority({
      configuration: `
policies:
  kiosk: { idle_timeout: 1m }
tenants:
  - { id: acme, policies: [kiosk], max_live_sessions: 16 }
`,
    });
    const api = deployment.api(address);

    expect(await failure(api.create())).toMatchObject({
      code: "INVALID_ARGUMENT",
      reason: "UNKNOWN_POLICY",
    });
    expect((await api.create({ policy: "kiosk" })).session?.policy).toBe("kiosk");
    expect(await failure(api.create({ policy: "kiosk" }))).toMatchObject({
      code: "RESOURCE_EXHAUSTED",
      reason: "TENANT_LIMIT_REACHED",
    });
    expect((await api.create({ tenantId: "globex" })).token).not.toBe("");

    // The request id determines the partition, so it always differs from alice's.
    const { token } = await api.create({ subject: "", policy: "kiosk", requestId: "visitor" });
    const login = { token, trigger: RotationTrigger.LOGIN, bindSubject: "alice" };
    expect((await failure(api.rotate(login))).reason).toBe("TENANT_LIMIT_REACHED");
    expect((await api.validate(token)).outcome).toBe(ValidationOutcome.VALID);
  });
});
