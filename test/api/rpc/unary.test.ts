import { createHash, randomBytes } from "node:crypto";

import type { Authority } from "#server/authority/create-authority.ts";
import { silentLog } from "#server/base/log.ts";
import type { SessionStore } from "#server/store/session-store.ts";
import {
  StoreBehindError,
  StoreFullError,
  StoreUnavailableError,
  UnsupportedSchemaError,
} from "#server/store/store-error.ts";
import { createLog } from "#server/telemetry/logging.ts";
import {
  CreateSessionRequest,
  RevocationServiceService,
  RotationTrigger,
  Session,
  SessionServiceService,
  ValidationOutcome,
  WatchRevocationsRequest,
} from "@coatcheck/proto";
import { Client, credentials, Metadata, type ServiceError, status } from "@grpc/grpc-js";
import { beforeEach, describe, expect, it } from "vitest";

import {
  type SessionApi,
  failure,
  readDetails,
  readFailure,
} from "../../kit/clients/session-api.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { repetitions } from "../../kit/random/scale.ts";
import { SEED } from "../../kit/random/seed.ts";
import { drawBytes, seededRandom } from "../../kit/random/seeded-random.ts";
import { type Intercept, wrappedStore } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";

const CANARY = "canary-10.0.0.7:6379";

let authority: Authority;
let api: SessionApi;
let intercept: Intercept;
let sessions: SessionStore;
let calls: string[] = [];
let logged = "";

beforeEach(async () => {
  intercept = {};
  calls = [];
  logged = "";
  const createStore = wrappedStore({
    before: (method) => {
      calls.push(method);
      return intercept.before?.(method);
    },
    after: (method) => intercept.after?.(method),
  });
  authority = await deployment.startAuthority({
    createStore: (options) => {
      const store = createStore(options);
      sessions = store.sessions;
      return store;
    },
    policies: { endless: { maxSessionsPerSubject: 0 } },
    log: createLog("debug", { write: (line: string) => void (logged += line) }),
  });
  api = deployment.api(authority);
});

describe("an error of the store", () => {
  const cases = [
    [new StoreUnavailableError(CANARY, "no"), "UNAVAILABLE", "STORE_UNAVAILABLE", 100],
    [new StoreUnavailableError(CANARY, "unknown"), "UNAVAILABLE", "STORE_OUTCOME_UNKNOWN", 100],
    [new StoreFullError(CANARY), "RESOURCE_EXHAUSTED", "STORE_FULL", undefined],
    [new StoreBehindError(CANARY), "UNAVAILABLE", "BEHIND", undefined],
    [new UnsupportedSchemaError(CANARY), "UNAVAILABLE", "UNSUPPORTED_SCHEMA", undefined],
    [new TypeError(CANARY), "INTERNAL", "INTERNAL", undefined],
  ] as const;

  it.each(cases)("%s becomes a status with details and without its text (S-44)", async (...row) => {
    const [error, code, reason, retryAfterMs] = row;
    intercept.before = () => {
      throw error;
    };

    const rejection = await failure(api.create());

    expect(rejection).toMatchObject({ code, reason, retryAfterMs, domain: "coatcheck" });
    expect(JSON.stringify(rejection)).not.toContain(CANARY);
    expect(logged).not.toContain(CANARY);
  });

  it("that is unexpected is logged with an id that the caller receives", async () => {
    intercept.before = () => {
      throw new TypeError(CANARY);
    };

    const rejection = await failure(api.create());

    expect(rejection.metadata["log_id"]).toMatch(/^[0-9a-f-]{36}$/);
    expect(logged).toContain(rejection.metadata["log_id"]);
  });

  it("fails only the affected items of a batch", async () => {
    const tokens: string[] = [];
    for (const subject of ["a", "b", "c", "d", "e", "f"]) {
      tokens.push((await api.create({ subject })).token);
    }
    let first = true;
    intercept.before = (method) => {
      if (method !== "validate" || !first) return;
      first = false;
      throw new StoreUnavailableError(CANARY, "no");
    };

    const { items } = await api.batch(tokens.map((token) => ({ token })));

    const failed = items.filter(({ result }) => result?.$case === "status");
    expect(failed.length).toBeGreaterThan(0);
    expect(failed.length).toBeLessThan(items.length);
    for (const { result } of failed) {
      if (result?.$case !== "status") throw new Error("not a status");
      expect(result.value.code).toBe(status.UNAVAILABLE);
      expect(readDetails(result.value)).toMatchObject({ reason: "STORE_UNAVAILABLE" });
    }
  });
});

describe("a malformed token", () => {
  it("is rejected without a store call (S-03)", async () => {
    const { token } = await api.create();
    calls = [];
    const flipped = token.slice(0, 40) + (token[40] === "0" ? "1" : "0") + token.slice(41);

    const outcomes = [
      (await api.validate(flipped)).outcome,
      (await api.validate("")).outcome,
      (await api.rotate({ token: flipped, trigger: RotationTrigger.LOGIN })).outcome,
    ];
    const revoked = await api.revoke({ target: { $case: "token", value: flipped } });
    const { items } = await api.batch([{ token: flipped }]);

    expect(outcomes).toEqual(outcomes.map(() => ValidationOutcome.MALFORMED));
    expect(revoked.found).toBe(false);
    expect(items).toHaveLength(1);
    expect(calls).toEqual([]);
  });

  it("is refused in random shapes, and changes nothing", async () => {
    const { token, session } = await api.create();
    calls = [];

    for (let round = 0; round < repetitions(160); round += 1) {
      const items = Array.from({ length: 250 }, () => ({ token: garbage(token) }));
      const { items: responses } = await api.batch(items);
      for (const { result } of responses) {
        expect(result?.$case === "response" && result.value.outcome).toBe(
          ValidationOutcome.MALFORMED,
        );
      }
    }

    expect(calls).toEqual([]);
    expect((await api.validate(token)).session?.sessionId).toBe(session?.sessionId);
  });
});

describe("a malformed or oversized request", () => {
  it("is refused in random shapes, and the server keeps serving", async () => {
    const raw = new Client(authority.address, credentials.createInsecure());
    const codes = new Set<number>();
    for (let round = 0; round < repetitions(160); round += 1) {
      const sent = Array.from({ length: 50 }, (_, size) =>
        send(raw, drawBytes(random, size + round)),
      );
      for (const code of await Promise.all(sent)) codes.add(code);
    }
    raw.close();

    // Random bytes sometimes decode as a message, whose fields are then invalid or unknown.
    for (const code of codes) {
      expect([status.OK, status.INVALID_ARGUMENT]).toContain(code);
    }
    expect((await api.create()).token).not.toBe("");
  });

  it.each([
    [99, status.OK],
    [101, status.INVALID_ARGUMENT],
    [60_000, status.INVALID_ARGUMENT],
  ])("has a limit on nested groups (S-55): depth %d", async (depth, code) => {
    const raw = new Client(authority.address, credentials.createInsecure());
    // Field 100, which no message has: its groups are skipped, one inside the other.
    const [open, close] = [Buffer.from([0xa3, 0x06]), Buffer.from([0xa4, 0x06])];
    const groups = [...Array<Buffer>(depth).fill(open), ...Array<Buffer>(depth).fill(close)];
    const request = CreateSessionRequest.create({
      tenantId: "acme",
      subject: "ada",
      clientId: "web",
    });
    const message = CreateSessionRequest.encode(request).finish();

    expect(await send(raw, Buffer.concat([message, ...groups]))).toBe(code);
    raw.close();
    expect((await api.create()).token).not.toBe("");
  });

  it("is refused above 256 KiB (S-40)", async () => {
    const attributes = new Map([["k", "x".repeat(300 * 1024)]]);

    expect(await failure(api.create({ attributes }))).toMatchObject({ code: "RESOURCE_EXHAUSTED" });
    expect(calls).toEqual([]);
  });

  it("is refused with more than 8 kB of metadata (S-40)", async () => {
    const raw = new Client(authority.address, credentials.createInsecure());
    const metadata = new Metadata();
    metadata.set("x-large", "x".repeat(9000));

    expect(await send(raw, Buffer.alloc(0), metadata)).toBe(status.RESOURCE_EXHAUSTED);
    raw.close();
  });

  it("for a stream is refused with more than 8 kB of metadata (S-40)", async () => {
    const metadata = new Metadata();
    metadata.set("x-large", "x".repeat(9000));
    const watch = api.revocations.watchRevocations(WatchRevocationsRequest.create(), metadata);

    const rejection = await new Promise<ServiceError | "served">((resolve) => {
      watch.on("error", resolve);
      watch.on("data", () => {
        resolve("served");
      });
    });

    expect(rejection === "served" ? rejection : readFailure(rejection)).toMatchObject({
      code: "RESOURCE_EXHAUSTED",
      reason: "OVERLOADED",
    });
    watch.cancel();
  });
});

describe("an abandoned call", () => {
  it("is not started once its deadline has passed", async () => {
    const rejection = await failure(api.create({}, { deadline: Date.now() - 1 }));

    expect(rejection.code).toBe("DEADLINE_EXCEEDED");
    expect(calls).toEqual([]);
  });

  it("does not go on to the write when it is cancelled during the read", async () => {
    const { session } = await api.create();
    const { promise: reading, resolve: release }: PromiseWithResolvers<void> =
      Promise.withResolvers();
    calls = [];
    intercept.before = (method) => (method === "read" ? reading : undefined);

    const pending = new Promise((resolve) => {
      const request = {
        sessionId: session?.sessionId ?? "",
        ownedSessionId: "",
        set: new Map([["a", "1"]]),
        remove: [],
        invalidateCaches: false,
        requestId: "",
        tenantId: "",
      };
      const call = api.client.updateSession(request, resolve);
      eventually(() => calls.includes("read")).then(() => {
        call.cancel();
      }, resolve);
    });
    await pending;
    // The cancellation takes a moment to reach the server.
    await eventually(async () => (await api.stats()).uptime !== undefined);
    release();

    await eventually(() => logged.includes("NOT_STARTED"));
    expect(calls).toEqual(["read"]);
  });

  it("stops a device revocation between batches, and a retry continues it", async () => {
    const device = { id: "lost", name: "", ipAddress: "", userAgent: "" };
    const policies = { default: { maxSessionsPerSubject: 0 } };
    let batches = 0;
    const { promise: firstBatch, resolve: release }: PromiseWithResolvers<void> =
      Promise.withResolvers();
    const { api: slowApi } = await deployment.startAuthority({
      policies,
      createStore: wrappedStore({
        after: async (method) => {
          if (method !== "revokeDevice") return;
          batches += 1;
          if (batches === 1) await firstBatch;
        },
      }),
    });
    for (let count = 0; count < 15; count += 1) await slowApi.create({ device });
    const scope = { $case: "deviceId", value: "lost" } as const;
    const request = { scope, requestId: "r" };

    const deadline = Date.now() + 3_000;
    const timedOut = await failure(slowApi.revokeSubject(request, { deadline }));
    // The cancellation reaches the server before a later call on the same connection.
    await slowApi.stats();
    release();
    await slowApi.stats();
    expect(batches).toBe(1);
    const retry = await slowApi.revokeSubject(request);

    expect(timedOut.code).toBe("DEADLINE_EXCEEDED");
    expect(retry.revokedCountEstimate).toBe(15n);
    expect(batches).toBeLessThanOrEqual(3);
  });
});

describe("an update with an expected version", () => {
  it("does not overwrite a concurrent update that creates that version after the read", async () => {
    const { session } = await api.create();
    const sessionId = session?.sessionId ?? "";
    let isOvertaken = false;
    const set = new Map([["mine", "1"]]);
    intercept.after = async (method) => {
      if (method !== "read" || isOvertaken) return;
      isOvertaken = true;
      const record = await sessions.read(sessionId);
      const sessionData = Session.decode(record?.data ?? Buffer.alloc(0));
      sessionData.attributes.set("theirs", "1");
      await sessions.update({
        sessionId,
        data: Buffer.from(Session.encode(sessionData).finish()),
        expectedVersion: 1,
        invalidateCaches: false,
        request: undefined,
        eventId: "theirs",
      });
    };

    const rejection = await failure(api.update({ sessionId, set, expectedVersion: 2n }));

    expect(rejection).toMatchObject({ reason: "VERSION_CONFLICT", metadata: { version: "2" } });
    const after = await api.get(sessionId);
    expect([...(after.session?.attributes.keys() ?? [])]).toEqual(["theirs"]);
  });
});

describe("a failure after the first effect of a call", () => {
  it("of a device revocation never says that nothing was applied (R5)", async () => {
    const device = { id: "lost", name: "", ipAddress: "", userAgent: "" };
    for (let count = 0; count < 15; count += 1) await api.create({ device, policy: "endless" });
    let batches = 0;
    intercept.before = (method) => {
      if (method !== "revokeDevice") return;
      batches += 1;
      if (batches === 2) throw new StoreUnavailableError(CANARY, "no");
    };
    const request = { scope: { $case: "deviceId", value: "lost" }, requestId: "r" } as const;

    const rejection = await failure(api.revokeSubject(request));

    expect(rejection).toMatchObject({ code: "UNAVAILABLE", reason: "STORE_OUTCOME_UNKNOWN" });
    expect((await api.revokeSubject(request)).revokedCountEstimate).toBe(15n);
  });
});

describe("a request that cannot be decoded as its type", () => {
  it("is INVALID_ARGUMENT with a reason, for a call and for a stream", async () => {
    const rejections = await Promise.all(
      [SessionServiceService.validateSession, RevocationServiceService.watchRevocations].map(
        async ({ path }) => {
          const client = new Client(authority.address, credentials.createInsecure());
          const error = await new Promise<ServiceError>((resolve) => {
            const call = client.makeServerStreamRequest(
              path,
              (bytes: Buffer) => bytes,
              (bytes: Buffer) => bytes,
              Buffer.from([0x0a, 0xff]),
            );
            call.on("data", () => undefined).on("error", resolve);
          });
          client.close();
          return readFailure(error);
        },
      ),
    );

    for (const refusal of rejections) {
      expect(refusal).toMatchObject({ code: "INVALID_ARGUMENT", reason: "INVALID_FIELD" });
    }
  });
});

describe("the log", () => {
  it("has no token, digest or secret after a session's whole lifecycle (S-46)", async () => {
    const retrySecret = randomBytes(32);
    const { token } = await api.create({ retrySecret, requestId: "r" });
    await api.validate(token);
    await failure(api.create({ subject: token, aal: 9 }));
    const { token: next } = await api.rotate({ token, trigger: RotationTrigger.LOGIN });
    await api.revoke({ target: { $case: "token", value: next } });
    await failure(api.update({ sessionId: token }));

    const secrets = [token, next].flatMap((text) => [
      text.slice(28, 71),
      createHash("sha256").update(text).digest("hex"),
    ]);
    expect(logged).toContain("INVALID_FIELD");
    for (const secret of [...secrets, retrySecret.toString("hex")]) {
      expect(logged).not.toContain(secret);
    }
  });

  it("redacts strings that look like tokens", () => {
    let line = "";
    const log = createLog("info", { write: (text: string) => void (line += text) });

    log.info({ tenant: "cc1_00abc" }, `lost ccr1_${"0".repeat(73)}`);
    silentLog.info({}, "nothing");

    expect(line).not.toMatch(/ccr?1_/);
    expect(line).toContain("[redacted]");
  });
});

const random = seededRandom(SEED);

/** A token with something wrong: random text, random bytes, or a mutation of a good one. */
function garbage(token: string): string {
  const kind = Math.floor(random() * 4);
  if (kind === 0) return drawBytes(random, 40).toString("latin1");
  if (kind === 1) return token.slice(0, Math.floor(random() * token.length));
  if (kind === 2) return token + drawBytes(random, 2).toString("hex");
  const at = Math.floor(random() * token.length);
  const other = token[at] === "z" ? "y" : "z";
  return token.slice(0, at) + other + token.slice(at + 1);
}

/** Sends bytes as a CreateSession and returns the status code. */
async function send(client: Client, bytes: Buffer, metadata = new Metadata()): Promise<number> {
  return await new Promise<number>((resolve) => {
    client.makeUnaryRequest(
      SessionServiceService.createSession.path,
      (value: Buffer) => value,
      (value) => value,
      bytes,
      metadata,
      { deadline: Date.now() + 20_000 },
      (error) => {
        resolve(error?.code ?? status.OK);
      },
    );
  });
}
