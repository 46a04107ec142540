import { randomUUID } from "node:crypto";

import { subjectPartition } from "#server/session/partition.ts";
import { StoreUnavailableError } from "#server/store/store-error.ts";
import {
  type CreateSessionRequest,
  type CreateSessionResponse,
  type FindSessionsRequest,
  Propagation,
  RevocationReason,
  SessionState,
  ValidationOutcome,
} from "@coatcheck/proto";
import { beforeEach, describe, expect, it } from "vitest";

import { failure } from "../../kit/clients/session-api.ts";
import type { Instance } from "../../kit/deployment/deployment.ts";
import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { type Intercept, wrappedStore } from "../../kit/store/wrapped-store.ts";

let tenantId = "";
const { api } = await suiteDeployment().startAuthority({
  policies: { endless: { idleTimeoutMs: 0, maxSessionsPerSubject: 0 } },
});

beforeEach(() => {
  tenantId = `tenant-${randomUUID()}`;
});

async function create(
  request: Partial<CreateSessionRequest> = {},
): Promise<CreateSessionResponse & { readonly sessionId: string }> {
  const created = await api.create({ tenantId, policy: "endless", ...request });
  return { ...created, sessionId: created.session?.sessionId ?? "" };
}

async function outcome({ token }: { readonly token: string }): Promise<ValidationOutcome> {
  return (await api.validate(token, { tenantId })).outcome;
}

/** Returns the ids from all pages, which must have no duplicates. */
async function find(request: Partial<FindSessionsRequest> = {}): Promise<string[]> {
  const ids = new Set<string>();
  let pageToken = "";
  do {
    const page = await api.find({ tenantId, ...request, pageToken });
    for (const { sessionId } of page.sessions) ids.add(sessionId);
    pageToken = page.nextPageToken;
    expect(page.partitionsLeft === 0).toBe(pageToken === "");
  } while (pageToken !== "");
  return [...ids].sort();
}

describe("FindSessions", () => {
  const device = { id: "kiosk", name: "Kiosk", ipAddress: "192.0.2.9", userAgent: "" };

  it("finds a subject's sessions, ended ones too, with or without a tenant", async () => {
    const subject = `user-${randomUUID()}`;
    const [live, ended] = [await create({ subject }), await create({ subject })];
    const elsewhere = await create({ subject, tenantId: `other-${tenantId}` });
    await create({ subject: `${subject}2`, attributes: new Map([["a", subject]]) });
    await api.revoke({ target: { $case: "sessionId", value: ended.sessionId } });

    expect(await find({ subject })).toEqual([live.sessionId, ended.sessionId].sort());
    expect(await find({ subject, state: SessionState.ACTIVE, tenantId: "" })).toEqual(
      [live.sessionId, elsewhere.sessionId].sort(),
    );
    expect(await find({ subject, pageSize: 1 })).toHaveLength(2);
    expect((await api.find({ tenantId, subject, pageSize: 1 })).partitionsLeft).toBeLessThan(2);
    expect((await failure(api.find({ subject: "x".repeat(5000) }))).code).toBe("INVALID_ARGUMENT");
  });

  it("finds a subject in one page among more sessions than a page can read", async () => {
    const names = Array.from({ length: 1000 }, (_, index) => `user-${index}`);
    const [subject = "", neighbour = ""] = names.filter(
      (name) => subjectPartition(tenantId, name) === subjectPartition(tenantId, "user-0"),
    );
    for (let batch = 0; batch < 11; batch += 1) {
      await Promise.all(Array.from({ length: 100 }, () => create({ subject: neighbour })));
    }
    const { sessionId } = await create({ subject });

    expect(await api.find({ tenantId, subject })).toMatchObject({
      sessions: [{ sessionId }],
      nextPageToken: "",
    });
  });

  it("finds sessions by each searchable field", async () => {
    const tv = await create({ clientId: "tv", subject: "" });
    const kiosk = await create({ device, subject: "bob" });
    const pod = await create({ origin: "login/pod-7" });
    await create({ clientId: "tv2", origin: "login/pod-77", device: { ...device, id: "kiosk2" } });

    expect(await find({ clientId: "tv" })).toEqual([tv.sessionId]);
    expect(await find({ deviceId: "kiosk" })).toEqual([kiosk.sessionId]);
    expect(await find({ origin: "login/pod-7" })).toEqual([pod.sessionId]);
    expect(await find({ ipAddress: "192.0.2.9" })).toHaveLength(2);
    expect(await find({ ipAddress: "192.0.2.9", deviceId: "kiosk" })).toEqual([kiosk.sessionId]);
    expect(await find({ deviceId: "kiosk", clientId: "tv" })).toEqual([]);
    expect(await find()).toHaveLength(4);
  });

  it("does not match an attribute whose bytes look like the searched field", async () => {
    const attributes = new Map([["a", "r\u0003pod j\u0002tv"]]);
    const { session } = await create({ attributes });
    const pod = await create({ origin: "pod" });

    expect(session?.attributes.get("a")).toBe("r\u0003pod j\u0002tv");
    expect(await find({ origin: "pod" })).toEqual([pod.sessionId]);
    expect(await find({ clientId: "tv" })).toEqual([]);
  });

  it("finds sessions by state and age, with their end", async () => {
    const live = await create();
    const { sessionId } = await create();
    await api.revoke({ target: { $case: "sessionId", value: sessionId }, reasonUser: "Bye" });

    expect(await find({ state: SessionState.ACTIVE })).toEqual([live.sessionId]);
    expect(await find({ state: SessionState.EXPIRED })).toEqual([]);
    expect(await find({ createdBefore: live.session?.createdAt })).toEqual([]);
    const { sessions } = await api.find({
      ...{ tenantId, state: SessionState.REVOKED, pageSize: 256 },
      createdBefore: { seconds: 253_402_300_799n, nanos: 0 },
    });
    expect(sessions.every(({ ended }) => ended?.reasonUser === "Bye")).toBe(true);
  });

  it("returns every session at any page size", async () => {
    const sessions = await Promise.all(
      Array.from({ length: 60 }, (_, index) => create({ subject: `subject-${index}` })),
    );

    expect(await find({ pageSize: 3 })).toEqual(sessions.map(({ sessionId }) => sessionId).sort());
  });

  it.each([
    ["page_size", { pageSize: 257 }],
    ["state", { state: 4 as SessionState }],
    ["created_before", { createdBefore: { seconds: -1n, nanos: 0 } }],
    ["page_token", { pageToken: "nonsense" }],
    ["page_token", { pageToken: forgePageToken("16.") }],
    ["page_token", { pageToken: forgePageToken("3.1-18446744073709551616") }],
  ])("rejects an invalid %s (S-24, S-43)", async (field, request) => {
    expect(await failure(api.find(request))).toMatchObject({
      code: "INVALID_ARGUMENT",
      metadata: { field },
    });
  });

  it("exposes no other data through a forged page token (S-24)", async () => {
    await create();

    const { sessions } = await api.find({
      tenantId,
      pageToken: forgePageToken("15.7-18446744073709551615"),
    });

    expect(sessions.filter((session) => session.tenantId !== tenantId)).toEqual([]);
  });
});

describe("BatchRevokeSessions", () => {
  it("ends exactly the listed sessions, and reports each outcome", async () => {
    const [first, second, other] = [await create(), await create(), await create()];
    const foreign = await create({ tenantId: `${tenantId}-b` });
    const sessionIds = [first, second, foreign, first].map(({ sessionId }) => sessionId);
    sessionIds.push(`0f${"a".repeat(22)}`);
    const request = { tenantId, sessionIds, reason: RevocationReason.SECURITY_POLICY };

    const revoked = await api.batchRevoke(request);
    const again = await api.batchRevoke(request);
    const { heads } = await api.sync();

    expect(revoked).toMatchObject({ revoked: 2, alreadyRevoked: 0, notFound: 2 });
    expect(revoked.achieved).toBe(Propagation.COMMITTED);
    expect(revoked.effectiveWithin).toBeDefined();
    expect(again).toMatchObject({ revoked: 0, alreadyRevoked: 2, notFound: 2 });
    expect(again.revisions).toHaveLength(new Set(sessionIds.map((id) => id.slice(0, 2))).size);
    expect(heads).toEqual(expect.arrayContaining(again.revisions));
    expect(await outcome(first)).toBe(ValidationOutcome.REVOKED);
    expect(await outcome(other)).toBe(ValidationOutcome.VALID);
    const foreignResult = await api.validate(foreign.token, { tenantId: `${tenantId}-b` });
    expect(foreignResult.outcome).toBe(ValidationOutcome.VALID);
  });

  it("returns the original result to a retry, and rejects a retry with another reason", async () => {
    const sessionIds = [(await create()).sessionId, (await create({ subject: "b" })).sessionId];
    const request = { tenantId, sessionIds, requestId: randomUUID() };

    const first = await api.batchRevoke(request);

    expect(first.revoked).toBe(2);
    expect(await api.batchRevoke(request)).toEqual(first);
    expect(await failure(api.batchRevoke({ ...request, reasonUser: "x" }))).toMatchObject({
      reason: "REQUEST_ID_REUSED",
    });
  });

  it("reports an unknown outcome if it stops halfway, and completes on a retry", async () => {
    let calls = 0;
    const failing = await startWithIntercept({
      before: (method) => {
        if (method === "revoke" && ++calls === 3) throw new StoreUnavailableError("away", "no");
      },
    });
    const sessionIds: string[] = [];
    for (let count = 0; count < 5; count += 1) {
      const { session } = await failing.api.create({ tenantId, subject: `subject-${count}` });
      sessionIds.push(session?.sessionId ?? "");
    }
    const request = { tenantId, sessionIds, requestId: randomUUID() };

    const error = await failure(failing.api.batchRevoke(request));
    const rest = await failing.api.batchRevoke(request);

    expect(error).toMatchObject({ code: "UNAVAILABLE", reason: "STORE_OUTCOME_UNKNOWN" });
    expect(rest).toMatchObject({ revoked: 5, alreadyRevoked: 0, notFound: 0 });
  });

  it("rejects an invalid list of ids", async () => {
    const id = `00${"a".repeat(22)}`;
    for (const sessionIds of [["x"], [""], Array.from({ length: 257 }, () => id)]) {
      expect(await failure(api.batchRevoke({ sessionIds }))).toMatchObject({
        metadata: { field: "session_ids" },
      });
    }
    expect(await api.batchRevoke({ sessionIds: [] })).toMatchObject({ revoked: 0, revisions: [] });
  });
});

describe("RevokeTenantSessions", () => {
  it("ends all sessions in every partition, including anonymous ones, but no later login", async () => {
    const sessions = await Promise.all(
      Array.from({ length: 40 }, (_, index) =>
        create({ subject: index < 5 ? "" : `subject-${index}` }),
      ),
    );
    const foreign = await api.create({ tenantId: `${tenantId}-b` });

    const revoked = await api.revokeTenant({ tenantId, reason: RevocationReason.SECURITY_POLICY });
    const login = await create();

    expect(revoked).toMatchObject({ matchedEstimate: 40n, achieved: Propagation.COMMITTED });
    expect(revoked.revisions.map(({ partition }) => partition)).toEqual([...Array(16).keys()]);
    expect(revoked.effectiveWithin).toBeDefined();
    const outcomes = await Promise.all(sessions.map(outcome));
    expect(new Set(outcomes)).toEqual(new Set([ValidationOutcome.REVOKED]));
    expect(await outcome(login)).toBe(ValidationOutcome.VALID);
    const foreignResult = await api.validate(foreign.token, { tenantId: `${tenantId}-b` });
    expect(foreignResult.outcome).toBe(ValidationOutcome.VALID);
  });

  it("ends the sessions of one client or from before a time, and returns their number", async () => {
    const web = await create({ clientId: "web" });
    const tv = await create({ clientId: "tv" });

    const revoked = await api.revokeTenant({ tenantId, clientId: "tv" });
    const none = await api.revokeTenant({ tenantId, createdBefore: web.session?.createdAt });

    expect([revoked.matchedEstimate, none.matchedEstimate]).toEqual([1n, 0n]);
    expect([await outcome(web), await outcome(tv)]).toEqual([
      ValidationOutcome.VALID,
      ValidationOutcome.REVOKED,
    ]);
  });

  it("counts the same in a dry run, and changes nothing", async () => {
    const web = await create({ clientId: "web" });
    await create({ clientId: "tv" });
    const before = await api.sync();

    const all = await api.revokeTenant({ tenantId, dryRun: true });
    const ofClient = await api.revokeTenant({ tenantId, clientId: "tv", dryRun: true });
    const old = await api.revokeTenant({
      ...{ tenantId, dryRun: true },
      createdBefore: web.session?.createdAt,
    });

    expect([all, ofClient, old]).toMatchObject([
      { matchedEstimate: 2n, sampled: false, revisions: [] },
      { matchedEstimate: 1n, sampled: false },
      { matchedEstimate: 0n, sampled: false },
    ]);
    expect(await outcome(web)).toBe(ValidationOutcome.VALID);
    const { events } = await api.sync({
      position: before.heads,
      deploymentId: before.deploymentId,
      tenantIds: [tenantId],
    });
    expect(events).toEqual([]);
  });

  it("returns the original result to a retry, and leaves later logins active", async () => {
    await create({ clientId: "tv" });
    const request = { tenantId, clientId: "tv", requestId: randomUUID() };
    const first = await api.revokeTenant(request);
    const login = await create({ clientId: "tv" });

    expect(await api.revokeTenant(request)).toEqual(first);
    expect(await outcome(login)).toBe(ValidationOutcome.VALID);
    expect(await failure(api.revokeTenant({ ...request, clientId: "web" }))).toMatchObject({
      reason: "REQUEST_ID_REUSED",
    });
  });

  it("succeeds only if every partition confirms, and completes on a retry", async () => {
    let calls = 0;
    const failing = await startWithIntercept({
      before: (method) => {
        if (method === "revokeScope" && ++calls === 16) throw new StoreUnavailableError("x", "no");
      },
    });
    const request = { tenantId, requestId: randomUUID() };

    const error = await failure(failing.api.revokeTenant(request));
    const { revisions } = await failing.api.revokeTenant(request);

    expect(error).toMatchObject({ code: "UNAVAILABLE", reason: "STORE_OUTCOME_UNKNOWN" });
    expect(revisions).toHaveLength(16);
  });

  it("reports an unknown outcome if some partitions refuse it and others apply it", async () => {
    let calls = 0;
    const failing = await startWithIntercept({
      before: (method) => {
        if (method === "revokeScope" && ++calls === 16) throw new StoreUnavailableError("x", "no");
      },
    });
    const request = { tenantId, clientId: "tv", requestId: randomUUID() };
    await failure(failing.api.revokeTenant(request));

    // Its request id is known in 15 partitions.
    const error = await failure(failing.api.revokeTenant({ ...request, clientId: "web" }));

    expect(error).toMatchObject({ code: "UNAVAILABLE", reason: "STORE_OUTCOME_UNKNOWN" });
  });

  it("does not wait for a count that the store cannot provide", async () => {
    const without = await startWithIntercept({
      before: (method) => {
        if (method === "find") throw new StoreUnavailableError("away", "no");
      },
    });
    await without.api.create({ tenantId, clientId: "tv" });

    const revoked = await without.api.revokeTenant({ tenantId, clientId: "tv" });
    const dry = await failure(without.api.revokeTenant({ tenantId, dryRun: true }));

    expect(revoked).toMatchObject({ matchedEstimate: 1n });
    expect(revoked.revisions).toHaveLength(16);
    expect(dry).toMatchObject({ reason: "STORE_UNAVAILABLE" });
  });

  it.each([
    ["tenant_id", { tenantId: "" }],
    ["created_before", { createdBefore: { seconds: 253_402_300_799n, nanos: 0 } }],
  ])("rejects an invalid %s", async (field, request) => {
    expect(await failure(api.revokeTenant({ tenantId, ...request }))).toMatchObject({
      code: "INVALID_ARGUMENT",
      metadata: { field },
    });
  });
});

function forgePageToken(cursor: string): string {
  return Buffer.from(cursor).toString("base64url");
}

async function startWithIntercept(intercept: Intercept): Promise<Instance> {
  return await deployment.startAuthority({ createStore: wrappedStore(intercept) });
}
