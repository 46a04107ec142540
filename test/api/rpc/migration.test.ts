import { randomUUID } from "node:crypto";

import type { Authority } from "#server/authority/create-authority.ts";
import { systemClock } from "#server/base/clock.ts";
import { floorMillis, millisToDuration, millisToTimestamp } from "#server/session/codec/convert.ts";
import { partitionOf } from "#server/session/partition.ts";
import type { Store } from "#server/store/store.ts";
import {
  ForeignSession,
  ImportOutcome,
  ListAuditEventsRequest,
  RevocationReason,
  Timestamp,
  ValidationOutcome,
} from "@coatcheck/proto";
import { beforeEach, describe, expect, it } from "vitest";

import { exchange, importOne, logOut } from "../../kit/clients/migration.ts";
import { type SessionApi, invoke } from "../../kit/clients/session-api.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { type Intercept, wrappedStore } from "../../kit/store/wrapped-store.ts";

const MINUTE_MS = 60_000;
const GRACE_MS = 2 * MINUTE_MS;
const OLD = { tenantId: "acme", foreignId: randomUUID() };

let authority: Authority;
let api: SessionApi;
let store: Store;
let intercept: Intercept;
/** The offset added to the store's monotonic clock, so that a test can move its time forward. */
let aheadMs = 0;

beforeEach(async () => {
  intercept = {};
  const clock = { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + aheadMs };
  authority = await deployment.startAuthority({
    createStore: (options) => (store = wrappedStore(intercept)({ ...options, clock })),
    policies: {
      default: { rotationGraceMs: GRACE_MS },
      strict: { rotationGraceMs: 0 },
      single: { maxSessionsPerSubject: 1 },
    },
    limits: { emptyRevocationsPerCallerMax: 1 },
  });
  api = deployment.api(authority);
});

async function liveIds(subject = "alice"): Promise<string[]> {
  return (await api.list({ subject })).sessions.map(({ sessionId }) => sessionId);
}

describe("ExchangeSession", () => {
  it("returns the same token to concurrent exchanges of one old session id", async () => {
    const session = { subject: "alice", attributes: new Map([["cart", "7"]]) };
    await importOne(api, OLD, { session });

    const responses = await Promise.all(
      Array.from({ length: 16 }, () => exchange(api, OLD, randomUUID())),
    );

    const [token = "", ...others] = new Set(responses.map((response) => response.token));
    expect(others).toEqual([]);
    expect(await api.validate(token)).toMatchObject({ outcome: ValidationOutcome.VALID, session });
  });

  it("returns the token only to the first request and its retries if the policy has no rotation grace, even after a second import", async () => {
    await importOne(api, OLD, { session: { subject: "alice", policy: "strict" } });
    const { token } = await exchange(api, OLD, "first");

    expect((await importOne(api, OLD)).outcome).toBe(ImportOutcome.PRESENT);
    expect(await exchange(api, OLD, "first")).toMatchObject({
      outcome: ValidationOutcome.VALID,
      token,
    });
    expect(await exchange(api, OLD, "second")).toMatchObject({
      outcome: ValidationOutcome.ROTATED,
      token: "",
    });
  });

  it("revokes the session for token reuse if the old id is presented again after the grace period (S-57)", async () => {
    await importOne(api, OLD);
    const { token } = await exchange(api, OLD);
    aheadMs += GRACE_MS + MINUTE_MS;

    expect(await exchange(api, OLD)).toMatchObject({
      token: "",
      ended: { reason: RevocationReason.TOKEN_REUSE },
    });
    expect((await api.validate(token)).outcome).toBe(ValidationOutcome.REVOKED);
  });

  it("returns NOT_FOUND for an old session id that was imported into another tenant", async () => {
    await importOne(api, OLD);

    expect((await exchange(api, { ...OLD, tenantId: "globex" })).outcome).toBe(
      ValidationOutcome.NOT_FOUND,
    );
  });

  it("works through the SDK, whose cache rejects the token as soon as revokeImported returns", async () => {
    const sessions = deployment.sdk(authority, { clientName: "shop" });
    await sessions.ready();
    expect(await sessions.exchange(OLD.foreignId)).toEqual({
      kind: "invalid",
      outcome: "not-found",
    });
    await importOne(api, OLD);

    const exchanged = await sessions.exchange(OLD.foreignId);
    const token = exchanged.kind === "exchanged" ? exchanged.token : undefined;

    expect((await sessions.validate(token)).kind).toBe("valid");
    expect(await sessions.revokeImported(OLD.foreignId)).toEqual({ found: true });
    expect(await sessions.validate(token)).toMatchObject({ outcome: "revoked" });
    expect(await sessions.exchange(OLD.foreignId)).toMatchObject({ outcome: "revoked" });
    expect(await sessions.revokeImported("")).toEqual({ found: false });
  });
});

describe("RevokeImportedSession", () => {
  it("does not use up the rate limit of RevokeSubject when it is called with an unknown id (S-39)", async () => {
    await logOut(api, OLD);

    expect((await api.revokeSubject()).revision).toBeDefined();
  });
});

describe("ImportSessions", () => {
  it("records the session's origin in the audit trail, as CreateSession does", async () => {
    await importOne(api, OLD, { session: { origin: "old-shop" } });

    const request = ListAuditEventsRequest.create({ tenantId: "acme" });
    const { events } = await invoke(api.admin.listAuditEvents.bind(api.admin), request);

    expect(events).toMatchObject([{ origin: "old-shop" }]);
  });

  it.each(["alice", ""])(
    "creates one session from concurrent imports of the same id, with the subject %j",
    async (subject) => {
      const item = ForeignSession.create({ foreignId: OLD.foreignId, session: { subject } });
      const request = { tenantId: "acme", items: [item, item, item], dryRun: false };

      const { results } = await invoke(api.client.importSessions.bind(api.client), request);

      expect(results.map(({ outcome }) => outcome).sort()).toEqual([
        ImportOutcome.IMPORTED,
        ImportOutcome.PRESENT,
        ImportOutcome.PRESENT,
      ]);
      expect(new Set(results.map(({ sessionId }) => sessionId)).size).toBe(1);
    },
  );

  it("completes an earlier import that failed right after it created the session", async () => {
    intercept.after = (method) => {
      if (method === "create") throw new Error("The replica died");
    };
    expect((await importOne(api, OLD)).error).toBeDefined();

    const { outcome, sessionId } = await importOne(api, OLD);

    expect(outcome).toBe(ImportOutcome.PRESENT);
    expect(await liveIds()).toEqual([sessionId]);
    expect((await exchange(api, OLD)).session?.sessionId).toBe(sessionId);
  });

  it.each<[string, () => Promise<unknown>]>([
    ["a logout", () => logOut(api, OLD)],
    ["a revocation of its subject", () => api.revokeSubject()],
    ["a revocation of its tenant", () => api.revokeTenant({})],
  ])(
    "does not revive a session after %s, even once its record has been deleted",
    async (_name, end) => {
      const { sessionId } = await importOne(api, OLD);
      await end();
      expect((await exchange(api, OLD)).outcome).toBe(ValidationOutcome.REVOKED);
      aheadMs += 60 * MINUTE_MS;
      await store.sessions.reap(partitionOf(sessionId), 10);

      expect((await importOne(api, OLD)).outcome).toBe(ImportOutcome.ENDED);
      expect((await exchange(api, OLD)).outcome).toBe(ValidationOutcome.NOT_FOUND);
      expect(await liveIds()).toEqual([]);
    },
  );

  it("leaves no active session if the old id was logged out before the import", async () => {
    await logOut(api, OLD);

    expect((await importOne(api, OLD)).outcome).toBe(ImportOutcome.ENDED);
    expect((await exchange(api, OLD)).token).toBe("");
    expect(await liveIds()).toEqual([]);
  });

  it("revokes the imported session if its old id is imported again with a different subject", async () => {
    await importOne(api, OLD);

    expect((await importOne(api, OLD, { session: { subject: "bob" } })).outcome).toBe(
      ImportOutcome.ENDED,
    );
    expect((await exchange(api, OLD)).outcome).toBe(ValidationOutcome.REVOKED);
    expect(await liveIds("bob")).toEqual([]);
  });

  it("skips a session over the subject's limit without evicting another, and does not import it after a revocation frees capacity", async () => {
    const { session } = await api.create({ policy: "single" });
    const item = { session: { subject: "alice", policy: "single" } };

    expect((await importOne(api, OLD, item)).outcome).toBe(ImportOutcome.OVER_LIMIT);
    expect(await liveIds()).toEqual([session?.sessionId]);
    await api.revokeSubject();
    expect((await importOne(api, OLD, item)).outcome).toBe(ImportOutcome.ENDED);
  });

  it("preserves the old session's idle and absolute deadlines, and skips an expired session", async () => {
    const nowMs = Date.now();
    const lifetime = {
      idleTimeout: millisToDuration(20 * MINUTE_MS),
      absoluteTimeout: undefined,
      notAfter: millisToTimestamp(nowMs + 60 * MINUTE_MS),
    };
    const past = { session: { lifetime }, idleExpiresAt: millisToTimestamp(nowMs) };
    expect((await importOne(api, OLD, past)).outcome).toBe(ImportOutcome.EXPIRED);

    const { sessionId } = await importOne(api, OLD, {
      ...past,
      idleExpiresAt: millisToTimestamp(nowMs + 5 * MINUTE_MS),
    });

    const { session } = await api.get(sessionId);
    const [createdMs = NaN, ...endsMs] = [
      session?.createdAt,
      session?.idleExpiresAt,
      session?.absoluteExpiresAt,
    ].map((at) => floorMillis(at ?? Timestamp.create()));
    expect(endsMs.map((atMs) => Math.ceil((atMs - createdMs) / MINUTE_MS))).toEqual([5, 60]);
  });

  it.each([
    ["foreign_id", { foreignId: "a".repeat(15) }],
    ["session", { session: { attributes: new Map([["sid", `s:${OLD.foreignId}`]]) } }],
    ["session", { session: { tenantId: "globex" } }],
    ["attributes", { session: { attributes: new Map([["password", "x"]]) } }],
    ["subject", { session: { subject: "a\n" } }],
  ])("rejects an item whose %s field is invalid", async (field, item) => {
    const { error } = await importOne(api, OLD, item);

    expect(error?.message).toContain(`Invalid field "${field}":`);
    expect((await exchange(api, OLD)).outcome).toBe(ValidationOutcome.NOT_FOUND);
  });
});
