// Tests which calls the audit trail records, and which callers may read the entries (S-45, S-28).

import { randomUUID } from "node:crypto";

import type { Authority } from "#server/authority/create-authority.ts";
import { systemClock } from "#server/base/clock.ts";
import type { MethodName } from "#server/calls/method-table.ts";
import {
  AdminServiceService,
  type AuditEvent,
  ListAuditEventsRequest,
  RevocationReason,
  RevocationServiceService,
  RevokeAllSessionsRequest,
  RotationTrigger,
  SessionServiceService,
  SetIncidentModeRequest,
  UpdateSubjectSessionsRequest,
} from "@coatcheck/proto";
import { beforeEach, describe, expect, it } from "vitest";

import { exchange, importOne, logOut } from "../../kit/clients/migration.ts";
import { erase } from "../../kit/clients/privacy-calls.ts";
import { claims, revokeProvider } from "../../kit/clients/provider-calls.ts";
import { type SessionApi, failure, invoke } from "../../kit/clients/session-api.ts";
import { streamWrite } from "../../kit/clients/write-stream.ts";
import { callersSection, keyedCaller, type TestCaller } from "../../kit/deployment/callers.ts";
import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";

const METHODS = {
  ...SessionServiceService,
  ...RevocationServiceService,
  ...AdminServiceService,
};

/**
 * A function that makes an audited change, or the reason why the method has no audit event. `uses`:
 * a touch is not an event. `refusals`: recorded asynchronously with the denied calls
 * (refusals.test.ts). `encodes`: only the encoding of the data changes.
 */
type Effect =
  | "reads"
  | "encodes"
  | "uses"
  | "refusals"
  | ((api: SessionApi, tenantId: string) => Promise<unknown>);

/** The offset of the authority's clock, which lets a session reach its idle timeout. */
let aheadMs = 0;

/** The type requires a row for every method of the contract. */
const EFFECTS: Readonly<Record<MethodName, Effect>> = {
  beginLogin: "reads",
  delegateSession: "reads",
  streamDelegations: "reads",
  createSession: (api, tenantId) => api.create({ tenantId }),
  validateSession: "uses",
  batchValidateSessions: "uses",
  streamValidations: "uses",
  streamIssuerWrites: (api, tenantId) =>
    streamWrite(api, { $case: "createSession", value: { tenantId, subject: "alice" } }),
  streamRevokerWrites: async (api, tenantId) => {
    const { token } = await api.create({ tenantId });
    const target = { $case: "token", value: token } as const;
    await streamWrite(api, {
      $case: "revokeSession",
      value: { target, reason: RevocationReason.ADMIN },
    });
  },
  streamValidatorWrites: "uses",
  touchSessions: "uses",
  reportRefusals: "refusals",
  getSession: "reads",
  listSessions: "reads",
  lookupSessions: "reads",
  updateSession: async (api, tenantId) => {
    const { session } = await api.create({ tenantId });
    await api.update({ sessionId: session?.sessionId ?? "", set: new Map([["plan", "gold"]]) });
  },
  updateSubjectSessions: async ({ client }, tenantId) => {
    const request = UpdateSubjectSessionsRequest.create({ tenantId, subject: "nobody" });
    await invoke(client.updateSubjectSessions.bind(client), request);
  },
  rotateSession: async (api, tenantId) => {
    const { token } = await api.create({ tenantId });
    await api.rotate({ token, trigger: RotationTrigger.PERIODIC });
  },
  revokeSession: async (api, tenantId) => {
    const { token } = await api.create({ tenantId });
    await api.revoke({ target: { $case: "token", value: token } });
  },
  revokeSubjectSessions: (api, tenantId) => api.revokeSubject({ tenantId }),
  revokeTenantSessions: (api, tenantId) => api.revokeTenant({ tenantId }),
  revokeProviderSessions: async (api, tenantId) => {
    const provider = claims({ subject: "alice" });
    await api.create({ tenantId, provider });
    await revokeProvider(api, provider, tenantId);
  },
  recoverSession: async (api, tenantId) => {
    const { recoveryToken } = await api.create({ tenantId, policy: "brief" });
    aheadMs += 1_000;
    // Redis has a clock of its own.
    await eventually(async () => await api.recover({ recoveryToken }));
  },
  importSessions: (api, tenantId) => importOne(api, { tenantId, foreignId: randomUUID() }),
  exchangeSession: async (api, tenantId) => {
    const old = { tenantId, foreignId: randomUUID() };
    await importOne(api, old);
    await exchange(api, old);
  },
  revokeImportedSession: async (api, tenantId) => {
    const old = { tenantId, foreignId: randomUUID() };
    await importOne(api, old);
    await logOut(api, old);
  },
  // Every process repeats it, and it changes no session.
  registerMigration: "reads",
  watchRevocations: "reads",
  syncRevocations: "reads",
  streamSyncs: "reads",
  listExpiries: "reads",
  getStats: "reads",
  // Instances also do this in the background, and expiries have their own entries.
  reapSessions: "reads",
  listAuditEvents: "reads",
  listWatchers: "reads",
  findSessions: "reads",
  reencryptSessions: "encodes",
  exportSubject: "reads",
  eraseSubject: async (api, tenantId) => {
    await erase(api, { tenantId, subject: "alice" });
  },
  batchRevokeSessions: async (api, tenantId) => {
    const { session } = await api.create({ tenantId });
    await api.batchRevoke({ sessionIds: [session?.sessionId ?? ""] });
  },
  revokeAllSessions: async ({ admin }) => {
    const confirm = "revoke all sessions";
    const revokeAll = admin.revokeAllSessions.bind(admin);
    await invoke(revokeAll, RevokeAllSessionsRequest.create({ confirm }));
  },
  setIncidentMode: endIncident,
};

async function list(
  { admin }: SessionApi,
  request: Partial<ListAuditEventsRequest> = {},
): Promise<{ events: AuditEvent[]; nextPageToken: string }> {
  const listAuditEvents = admin.listAuditEvents.bind(admin);
  return await invoke(listAuditEvents, { ...ListAuditEventsRequest.create(), ...request });
}

/** An item of a stream is recorded under its unary method. */
const AUDITED_AS: Partial<Record<MethodName, MethodName>> = {
  streamIssuerWrites: "createSession",
  streamRevokerWrites: "revokeSession",
};

const METHOD_NAMES = Object.keys(METHODS) as MethodName[];

describe("the audit trail", async () => {
  const { api } = await suiteDeployment().startAuthority({
    clock: { ...systemClock, wallMs: () => systemClock.wallMs() + aheadMs },
    policies: { brief: { idleTimeoutMs: 1_000, recoveryWindowMs: 3_600_000 } },
  });

  it.each(METHOD_NAMES.filter((name) => typeof EFFECTS[name] === "function"))(
    "records the change that %s makes, with its caller",
    async (name) => {
      const effect = EFFECTS[name];
      if (typeof effect === "string") return;
      const before = (await list(api, { pageSize: 500 })).events.map(({ eventId }) => eventId);

      await effect(api, `tenant-${randomUUID()}`);

      const { events } = await list(api, { pageSize: 500 });
      const fresh = events.filter(({ eventId }) => !before.includes(eventId));
      const method = METHODS[AUDITED_AS[name] ?? name].path.slice(1);
      const own = fresh.filter((event) => event.method === method);
      expect(own.length > 0).toBe(true);
      expect(own.every(({ caller, statusCode }) => caller === "local" && statusCode === 0)).toBe(
        true,
      );
    },
  );

  it("covers every method that has a request id", () => {
    const repeatable = METHOD_NAMES.filter((name) => {
      const request: object = METHODS[name].requestDeserialize(Buffer.alloc(0));
      return "requestId" in request;
    });

    expect(repeatable.filter((name) => typeof EFFECTS[name] === "string")).toEqual([]);
    expect(repeatable).toContain("createSession");
  });

  it("attributes an eviction to the creation that caused it", async () => {
    const tenantId = `tenant-${randomUUID()}`;
    const sessions = [];
    for (let made = 0; made < 4; made += 1)
      sessions.push(await api.create({ tenantId, policy: "web" }));

    const { events } = await list(api, { tenantId });

    const [created, evicted] = events;
    expect(evicted).toMatchObject({
      method: "coatcheck.v1.SessionService/CreateSession",
      caller: "local",
      sessionId: sessions[0]?.session?.sessionId,
      reason: RevocationReason.LIMIT_EXCEEDED,
    });
    expect(created?.sessionId).toBe(sessions[3]?.session?.sessionId);
    expect(evicted?.eventId).toBe(`${created?.eventId}.1`);
  });

  it("records the settings of an incident mode", async () => {
    const set = api.admin.setIncidentMode.bind(api.admin);
    await invoke(
      set,
      SetIncidentModeRequest.create({
        maxStaleness: { seconds: 1n, nanos: 0 },
        // Not `stopCreating`, which would affect the next test until this instance's next pull.
        stopCaching: true,
        lasts: { seconds: 60n, nanos: 0 },
      }),
    );
    await endIncident(api);

    const { events } = await list(api, { pageSize: 2 });
    expect(events.map(({ reasonAdmin }) => reasonAdmin)).toEqual([
      "ended",
      "max_staleness 1000 ms, stop_caching for 60 s",
    ]);
  });

  it("pages without gaps or duplicates while entries are appended", async () => {
    const tenantId = `tenant-${randomUUID()}`;
    const made: string[] = [];
    async function make(count: number): Promise<void> {
      for (let index = 0; index < count; index += 1) {
        const { session } = await api.create({ tenantId, subject: randomUUID() });
        made.push(session?.sessionId ?? "");
      }
    }
    await make(12);
    const first = made.toSorted();

    const paged: string[] = [];
    let pageToken = "";
    do {
      const page = await list(api, { tenantId, pageSize: 5, pageToken });
      paged.push(...page.events.map(({ sessionId }) => sessionId));
      pageToken = page.nextPageToken;
      await make(3);
    } while (pageToken !== "");

    expect(paged.toSorted()).toEqual(first);
  });

  it("exposes no other data through a forged page token (S-24)", async () => {
    const tenantId = `tenant-${randomUUID()}`;
    await api.create({ tenantId });

    const future = await list(api, {
      tenantId,
      pageToken: forgePageToken(`${"9".repeat(15)}.0.0`),
    });
    const past = await list(api, { tenantId, pageToken: forgePageToken("0.0.31") });

    expect(future.events).toHaveLength(1);
    expect(past).toMatchObject({ events: [], nextPageToken: "" });
    for (const cursor of ["1.1", "1.1.1.1", "-1.0.0", "1.1.99", "1e3.0.0", "*", "9".repeat(99)]) {
      expect(await failure(list(api, { pageToken: forgePageToken(cursor) }))).toMatchObject({
        metadata: { field: "page_token" },
      });
    }
  });
});

function forgePageToken(cursor: string): string {
  return Buffer.from(cursor).toString("base64url");
}

/** A change that concerns no tenant. */
async function endIncident({ admin }: SessionApi): Promise<void> {
  const set = admin.setIncidentMode.bind(admin);
  await invoke(set, SetIncidentModeRequest.create({ lasts: { seconds: 0n, nanos: 0 } }));
}

describe("an auditor of one tenant", () => {
  const ISSUER = keyedCaller("issuer", ["issuer", "admin"], "*");
  const AUDITOR = keyedCaller("acme-auditor", ["auditor"], ["acme"]);
  const VALIDATOR = keyedCaller("shop", ["validator"], ["acme"]);
  let authority: Authority;

  beforeEach(async () => {
    authority = await deployment.startAuthority({
      configuration: callersSection([ISSUER, AUDITOR, VALIDATOR]),
    });
  });

  function apiOf({ key }: TestCaller): SessionApi {
    return deployment.api(authority, { serviceKey: key });
  }

  it("sees only its tenant's events, and no deployment-wide event", async () => {
    const issuer = apiOf(ISSUER);
    const auditor = apiOf(AUDITOR);
    await issuer.create({ tenantId: "globex" });
    const { session } = await issuer.create({ tenantId: "acme" });
    await endIncident(issuer);

    const { events } = await list(auditor, { tenantId: "acme", pageSize: 500 });

    expect(events.map(({ tenantId, sessionId }) => [tenantId, sessionId])).toEqual([
      ["acme", session?.sessionId],
    ]);
    for (const tenantId of ["", "globex", "ACME", "acme ", "acm"]) {
      expect(await failure(list(auditor, { tenantId }))).toMatchObject({
        reason: "CALLER_NOT_ALLOWED",
      });
    }
  });

  it("does not see a token that a denied call sent as a session id (S-04)", async () => {
    const { token } = await apiOf(ISSUER).create({ tenantId: "acme" });

    const refused = await failure(apiOf(VALIDATOR).get(token, { tenantId: "acme" }));
    const [denied] = await eventually(async () => {
      const { events } = await list(apiOf(AUDITOR), { tenantId: "acme", pageSize: 500 });
      const found = events.filter(({ statusCode }) => statusCode !== 0);
      return found.length > 0 && found;
    });

    expect(refused).toMatchObject({ reason: "CALLER_NOT_ALLOWED" });
    expect(denied).toMatchObject({ caller: "shop", sessionId: "[redacted]" });
  });

  it("sees no event of another tenant's session by querying it in its own tenant", async () => {
    const { session } = await apiOf(ISSUER).create({ tenantId: "globex" });

    const sessionId = session?.sessionId ?? "";

    expect((await list(apiOf(AUDITOR), { tenantId: "acme", sessionId })).events).toEqual([]);
  });
});
