import { randomUUID } from "node:crypto";

import type { AuthorityOptions } from "#server/authority/create-authority.ts";
import { indexesOfLogin } from "#server/rpc/provider/provider-index.ts";
import { mintSessionId } from "#server/session/token.ts";
import { StoreUnavailableError } from "#server/store/store-error.ts";
import type { Store } from "#server/store/store.ts";
import {
  CreateSessionRequest,
  ImportOutcome,
  ImportSessionsRequest,
  type ProviderLogin,
  RotationTrigger,
  SessionState,
  ValidationOutcome,
} from "@coatcheck/proto";
import { beforeEach, describe, expect, it } from "vitest";

import { claims, revokeProvider } from "../../kit/clients/provider-calls.ts";
import { type SessionApi, failure, invoke } from "../../kit/clients/session-api.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { type Intercept, wrappedStore } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";

const LOGGED_OUT = { code: "FAILED_PRECONDITION", reason: "PROVIDER_LOGGED_OUT" };
const { VALID, REVOKED } = ValidationOutcome;

let intercept: Intercept;
let store: Store;
let subject = "";
let provider: ProviderLogin;

beforeEach(() => {
  intercept = {};
  subject = randomUUID();
  provider = claims({ subject, sessionId: randomUUID() });
});

async function start(limits: AuthorityOptions["limits"] = {}): Promise<SessionApi> {
  const { api } = await deployment.startAuthority({
    createStore: (options) => (store = wrappedStore(intercept)(options)),
    policies: {
      default: { maxSessionsPerSubject: 10 },
      single: { maxSessionsPerSubject: 1 },
      brief: { idleTimeoutMs: 1_000, recoveryWindowMs: 3_600_000 },
    },
    limits: { createsPerSubjectMax: 0, createsPerTenantMax: 0, createsPerCallerMax: 0, ...limits },
  });
  return api;
}

async function outcomes(api: SessionApi, sessions: readonly { token: string }[]) {
  return await Promise.all(sessions.map(async ({ token }) => (await api.validate(token)).outcome));
}

/** Runs `action` once, before the first store call of this method or index step. */
function before(step: string, action: () => Promise<unknown>): void {
  intercept.before = async (method, command) => {
    if (step !== (method === "indexProvider" ? (command as { step: string }).step : method)) return;
    intercept.before = undefined;
    await action();
  };
}

function fail(): Promise<never> {
  return Promise.reject(new StoreUnavailableError("The store is unreachable", "no"));
}

function bind(token: string) {
  return { token, trigger: RotationTrigger.PRIVILEGE_CHANGE, bindSubject: subject, provider };
}

async function importOne({ client }: SessionApi, foreignId: string) {
  const session = CreateSessionRequest.create({ subject, provider });
  const request = ImportSessionsRequest.create({
    tenantId: "acme",
    items: [{ foreignId, session }],
  });
  return (await invoke(client.importSessions.bind(client), request)).results[0];
}

describe("RevokeProviderSessions", () => {
  it.each([
    ["sid", { subject: "" }, [REVOKED, VALID, VALID]],
    ["sub", { sessionId: "" }, [REVOKED, REVOKED, REVOKED]],
    ["sid and sub", {}, [REVOKED, VALID, REVOKED]],
  ])("by %s, on sessions with that sid, another and none", async (_, change, expected) => {
    const api = await start();
    const sessions = [];
    for (const sessionId of [provider.sessionId, randomUUID(), ""]) {
      sessions.push(await api.create({ subject, provider: { ...provider, sessionId } }));
    }

    await revokeProvider(api, { ...provider, ...change });

    expect(await outcomes(api, sessions)).toEqual(expected);
  });

  it("ends no session of another tenant, issuer or client, and does not confuse sub with sid", async () => {
    const api = await start();
    const session = await api.create({ subject, provider });

    await revokeProvider(api, provider, "globex");
    await revokeProvider(api, { ...provider, issuer: "https://other.example.com" });
    await revokeProvider(api, { ...provider, clientId: "blog" });
    await revokeProvider(api, claims({ sessionId: subject }));

    expect(await outcomes(api, [session])).toEqual([VALID]);
  });

  it("ends and refuses no newer login when it is replayed", async () => {
    const api = await start();
    const logout = claims({ subject });
    const old = await api.create({ subject, provider });
    await revokeProvider(api, logout);
    const newer = { subject, provider: claims({ subject, sessionId: provider.sessionId }, 1) };
    const first = await api.create(newer);

    expect(await revokeProvider(api, logout)).toEqual([old.session?.sessionId]);

    expect(await outcomes(api, [old, first, await api.create(newer)])).toEqual([
      REVOKED,
      VALID,
      VALID,
    ]);
  });

  it("notifies caches once of an indexed session whose record is gone", async () => {
    const api = await start();
    const gone = { sessionId: mintSessionId(0), issuedAtMs: 0, keepMs: 60_000 };
    for (const index of indexesOfLogin("acme", provider)) {
      await store.sessions.indexProvider({ ...index, ...gone, step: "add" });
    }
    let revocations = 0;
    intercept.before = (method) => {
      if (method === "revoke") revocations += 1;
    };
    const [head] = (await api.sync()).heads;

    expect(await revokeProvider(api, provider)).toEqual([]);
    await revokeProvider(api, provider);

    expect(revocations).toBe(1);
    await eventually(async () => (await api.sync()).heads[0]?.sequence !== head?.sequence);
  });

  it("completes a failed logout when it is retried", async () => {
    const api = await start();
    const session = await api.create({ subject, provider });
    before("revoke", fail);

    expect(await failure(revokeProvider(api, provider))).toMatchObject({
      reason: "STORE_OUTCOME_UNKNOWN",
    });
    await revokeProvider(api, provider);

    expect(await outcomes(api, [session])).toEqual([REVOKED]);
  });
});

describe("the limits of RevokeProviderSessions", () => {
  it("rate limits only logouts that match nothing, and reports it", async () => {
    const api = await start({ emptyRevocationsPerCallerMax: 1 });
    const session = await api.create({ subject, provider });
    await revokeProvider(api, claims({ subject: randomUUID() }));

    const limited = await failure(revokeProvider(api, claims({ subject: randomUUID() })));
    await revokeProvider(api, provider);

    expect(limited.reason).toBe("RATE_LIMITED");
    expect(await outcomes(api, [session])).toEqual([REVOKED]);
  });

  it.each([
    ["logout", undefined],
    ["logout.session_id", claims({})],
    ["logout.issuer", claims({ subject: "alice", issuer: "" })],
    ["logout.issued_at", claims({ subject: "alice", issuedAt: undefined })],
  ])("rejects a request without %s", async (field, logout) => {
    expect(await failure(revokeProvider(await start(), logout))).toMatchObject({
      reason: "INVALID_FIELD",
      metadata: { field },
    });
  });

  it("removes ended sessions from an index, but not one that leads to a recovered session", async () => {
    const api = await start();
    const { recoveryToken } = await api.create({
      subject: randomUUID(),
      provider,
      policy: "brief",
    });
    const recovered = await eventually(async () => await api.recover({ recoveryToken }));
    for (let login = 0; login < 100; login += 1) {
      await api.create({ subject, provider, policy: "single" });
    }

    const ended = await revokeProvider(api, provider);

    expect(ended.length).toBeLessThanOrEqual(20);
    expect(ended).toContain(recovered.session?.sessionId);
    expect((await api.get(recovered.session?.sessionId ?? "")).session?.state).toBe(
      SessionState.REVOKED,
    );
  });

  it("refuses a login instead of dropping a live session from a full index", async () => {
    const api = await start();
    const bySubject = claims({ subject });
    for (let round = 0; round < 50; round += 1) {
      await Promise.all(
        Array.from({ length: 20 }, () =>
          api.create({ subject: randomUUID(), provider: bySubject }),
        ),
      );
    }

    expect(await failure(api.create({ subject, provider: bySubject }))).toMatchObject({
      reason: "SESSION_LIMIT_REACHED",
      metadata: { limit: "provider_sessions" },
    });
    expect(await revokeProvider(api, bySubject)).toHaveLength(1_000);
    await api.create({ subject, provider: claims({ subject }, 1) });
  });
});

describe("a login at a provider", () => {
  it("changes nothing if its logout came first", async () => {
    const api = await start();
    const other = await api.create({ subject, policy: "single" });
    const anonymous = await api.create({ subject: "" });
    await revokeProvider(api, provider);

    expect(await failure(api.create({ subject, provider, policy: "single" }))).toMatchObject(
      LOGGED_OUT,
    );
    expect(await failure(api.rotate(bind(anonymous.token)))).toMatchObject(LOGGED_OUT);

    expect(await outcomes(api, [other, anonymous])).toEqual([VALID, VALID]);
  });

  it.each(["create", "rotate"])("by %s is undone if its logout overtakes it", async (method) => {
    const api = await start();
    const anonymous = await api.create({ subject: "" });
    before("create", () => revokeProvider(api, provider));

    const login =
      method === "create" ? api.create({ subject, provider }) : api.rotate(bind(anonymous.token));

    expect(await failure(login)).toMatchObject(LOGGED_OUT);
    expect((await api.list({ subject })).sessions).toEqual([]);
  });

  it("returns no token until its session is indexed, which a retry completes", async () => {
    const api = await start();
    const { token } = await api.create({ subject: "" });
    const request = { ...bind(token), requestId: randomUUID() };
    before("add", fail);

    expect(await failure(api.rotate(request))).toMatchObject({ reason: "STORE_OUTCOME_UNKNOWN" });
    const { session } = await api.rotate(request);

    expect(await revokeProvider(api, provider)).toEqual([session?.sessionId]);
  });

  it("is indexed by an import, and is not imported alive after its logout", async () => {
    const api = await start();
    const imported = await importOne(api, randomUUID());

    expect(await revokeProvider(api, provider)).toEqual([imported?.sessionId]);
    expect(await importOne(api, randomUUID())).toMatchObject({ outcome: ImportOutcome.ENDED });
    expect((await api.list({ subject })).sessions).toEqual([]);
  });

  it("is indexed by the exchange if its import stopped early", async () => {
    const api = await start();
    const old = { tenantId: "acme", foreignId: randomUUID(), requestId: "" };
    provider = claims({ subject });
    before("add", fail);
    expect((await importOne(api, old.foreignId))?.error).toBeDefined();

    const { sessionId } = await invoke(api.client.exchangeSession.bind(api.client), old);

    expect(await revokeProvider(api, provider)).toEqual([sessionId]);
  });
});
