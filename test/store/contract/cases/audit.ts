import type { Revision } from "#server/session/revision.ts";
import type { AuditEntry, AuditOffset } from "#server/store/audit-trail.ts";
import { describe, expect } from "vitest";

import { appendDenied, AUDIT, readTrail } from "../audit-helpers.ts";
import {
  cause,
  type ContractCase,
  freshDigest,
  PARTITION,
  request,
  START_MS,
  SUBJECT,
  TENANT,
} from "../world.ts";

const DAY_MS = 86_400_000;

/**
 * Tests the audit trail, which records each change in the same atomic step as the change (S-45).
 */
export function describeAudit(test: ContractCase): void {
  describe("the audit trail", () => {
    describeChanges(test);
    describeUnaudited(test);
    describeReading(test);
    describeBounds(test);
    describeFilters(test);
  });
}

function describeChanges(test: ContractCase): void {
  test("a session creation is audited with its tenant, subject, session id and log revision", async (world) => {
    const { sessionId, revision } = await world.create({ audit: AUDIT, eventId: "e1" });

    expect(await readTrail(world)).toEqual([
      {
        ...AUDIT,
        offset: { atMs: START_MS, order: 0 },
        eventId: "e1",
        tenantId: TENANT,
        subject: SUBJECT,
        sessionId,
        reason: "unspecified",
        initiatingEntity: "unspecified",
        reasonAdmin: "",
        revision,
        statusCode: 0,
      },
    ]);
  });

  test("a creation that evicts a session writes audit entries for both the eviction and the creation", async (world) => {
    const oldest = await world.create({ policy: { maxSessionsPerSubject: 1 } });
    const newest = await world.create({ policy: { maxSessionsPerSubject: 1 }, audit: AUDIT });

    expect(await readTrail(world)).toMatchObject([
      { sessionId: newest.sessionId, reason: "unspecified" },
      {
        sessionId: oldest.sessionId,
        subject: SUBJECT,
        reason: "limit-exceeded",
        initiatingEntity: "policy",
      },
    ]);
  });

  test("the creation of an anonymous session is audited with an empty subject", async (world) => {
    await world.create({ subject: "", audit: AUDIT });

    expect(await readTrail(world, "routine")).toMatchObject([{ tenantId: TENANT, subject: "" }]);
  });

  test("a revocation is audited with its reason, initiator, admin note and log revision", async (world) => {
    const session = await world.create();
    const result = await world.revoke(session, { cause: cause("account-disabled"), audit: AUDIT });

    expect(await readTrail(world)).toMatchObject([
      {
        ...AUDIT,
        tenantId: TENANT,
        subject: SUBJECT,
        sessionId: session.sessionId,
        reason: "account-disabled",
        initiatingEntity: "admin",
        reasonAdmin: "ticket 4711",
        revision: revisionOf(result),
      },
    ]);
  });

  test("the audit trail preserves an admin note exactly, including CRLF, escape sequences and Unicode", async (world) => {
    const reasonAdmin = 'line\r\n\u001b[31mred {"a":1} Ünïcödé 🧥';
    const session = await world.create();
    await world.revoke(session, { cause: { ...cause(), reasonAdmin }, audit: AUDIT });

    expect(await readTrail(world)).toMatchObject([{ reasonAdmin }]);
  });

  test("an update, a token rotation and a detected token reuse each write an audit entry", async (world) => {
    const first = await world.create();
    await world.update(first, { audit: AUDIT, eventId: "update" });
    await world.rotate(first, "login", { audit: AUDIT, eventId: "rotate" });
    await world.setTime(30_000);
    await world.tryRotate(first, "periodic", { audit: AUDIT, eventId: "reuse" });

    expect(await readTrail(world)).toMatchObject([
      { eventId: "reuse", reason: "token-reuse", initiatingEntity: "system" },
      { eventId: "rotate", sessionId: first.sessionId },
      { eventId: "update", subject: SUBJECT },
    ]);
  });

  test('replacing an anonymous session at login is audited with the reason "replaced"', async (world) => {
    const anonymous = await world.create({ subject: "" });
    await world.store.sessions.replace({
      sessionId: anonymous.sessionId,
      presentedDigest: anonymous.tokenDigest,
      successorId: "0a0000000000000000000000",
      eventId: "replace",
      audit: AUDIT,
    });

    expect(await readTrail(world, "routine")).toMatchObject([
      { eventId: "replace", reason: "replaced" },
    ]);
  });

  test("revoking a subject, a tenant or all sessions writes one audit entry that names the scope", async (world) => {
    await world.create();
    await world.create();
    await world.revokeSubject({ audit: AUDIT });
    await world.revokeScope(
      { kind: "tenant", tenantId: TENANT, clientId: "", createdBeforeMs: undefined },
      { audit: AUDIT },
    );
    await world.revokeScope({ kind: "all" }, { audit: AUDIT });

    expect(await readTrail(world)).toMatchObject([
      { tenantId: "", subject: "", sessionId: "" },
      { tenantId: TENANT, subject: "" },
      { tenantId: TENANT, subject: SUBJECT, reasonAdmin: "ticket 4711" },
    ]);
  });

  test("a device revocation audits the session on that device and no other", async (world) => {
    const onDevice = await world.create();
    await world.create({ device: { id: "phone", ipAddress: "", userAgent: "" } });
    await world.store.sessions.revokeDevice(world.deviceCommand({ audit: AUDIT }));

    expect(await readTrail(world)).toMatchObject([
      { sessionId: onDevice.sessionId, subject: SUBJECT },
    ]);
  });
}

function describeUnaudited(test: ContractCase): void {
  test("a call that changes nothing writes no audit entry", async (world) => {
    const session = await world.create();
    await world.revoke(session);
    await world.revoke(session, { audit: AUDIT });
    await world.revoke({ sessionId: session.sessionId.replace(/..$/, "zz") }, { audit: AUDIT });
    await world.update(session, { audit: AUDIT });
    await world.tryRotate({ ...session, tokenDigest: freshDigest() }, "login", { audit: AUDIT });

    expect(await readTrail(world)).toEqual([]);
  });

  test("an idempotent retry writes no second audit entry", async (world) => {
    const command = world.createCommand({ request: request("create"), audit: AUDIT });
    await world.store.sessions.create(command);
    await world.store.sessions.create(command);
    await world.revokeSubject({ request: request("revoke"), audit: AUDIT });
    await world.revokeSubject({ request: request("revoke"), audit: AUDIT });

    expect(await readTrail(world)).toHaveLength(2);
  });

  test("a change is not audited if its command carries no audit information", async (world) => {
    await world.revoke(await world.create());

    expect(await readTrail(world)).toEqual([]);
  });
}

function describeReading(test: ContractCase): void {
  test("paging through the audit trail returns every entry exactly once, newest first", async (world) => {
    await appendDenied(world, ["e1", "e2", "e3"]);
    await world.setTime(5);
    await appendDenied(world, ["e4", "e5"]);

    const allEntries = await readTrail(world, "denied");
    const pages: AuditEntry[] = [];
    let before: AuditOffset | undefined;
    do {
      const page = await world.store.audit.read({
        partition: PARTITION,
        stream: "denied",
        before,
        limit: 2,
      });
      pages.push(...page.entries);
      before = page.through;
    } while (before !== undefined);

    expect(allEntries.map(({ eventId }) => eventId)).toEqual(["e5", "e4", "e3", "e2", "e1"]);
    expect(pages).toEqual(allEntries);
  });

  test("reading the audit trail before the earliest possible offset returns an empty page", async (world) => {
    await appendDenied(world, ["e1"]);
    const before = { atMs: 0, order: 0 };
    const query = { partition: PARTITION, stream: "denied", before, limit: 10 } as const;

    expect(await world.store.audit.read(query)).toEqual({
      entries: [],
      through: undefined,
      scanned: 0,
    });
  });

  test("denied calls are audited in a separate stream from session changes", async (world) => {
    await world.create({ audit: AUDIT });
    await appendDenied(world, ["d1"]);

    expect(await readTrail(world, "audit")).toHaveLength(1);
    expect(await readTrail(world, "denied")).toMatchObject([
      {
        ...AUDIT,
        eventId: "d1",
        tenantId: "globex",
        reasonAdmin: "CALLER_NOT_ALLOWED",
        statusCode: 7,
        revision: undefined,
      },
    ]);
  });

  test("audit timestamps never decrease, even if the store's clock is set back", async (world) => {
    await world.setTime(1_000);
    await appendDenied(world, ["late"]);
    await world.setTime(0);
    await appendDenied(world, ["early"]);

    expect(await readTrail(world, "denied")).toMatchObject([
      { eventId: "early", offset: { atMs: START_MS + 1_000 } },
      { eventId: "late", offset: { atMs: START_MS + 1_000 } },
    ]);
  });
}

function describeBounds(test: ContractCase): void {
  test(
    "each audit stream separately retains only the configured number of entries",
    async (world) => {
      for (const eventId of ["c1", "c2", "c3", "c4"]) await world.create({ audit: AUDIT, eventId });
      await appendDenied(world, ["d1", "d2", "d3", "d4"]);

      expect((await readTrail(world)).map(({ eventId }) => eventId)).toEqual(["c4", "c4.1", "c3"]);
      expect((await readTrail(world, "denied")).map(({ eventId }) => eventId)).toEqual([
        "d4",
        "d3",
        "d2",
      ]);
    },
    { auditLength: 3 },
  );

  test(
    "the reaper deletes an audit entry 1 ms after its retention ends, and not before",
    async (world) => {
      await appendDenied(world, ["old"]);
      await world.setTime(1);
      await appendDenied(world, ["young"]);

      await world.setTime(DAY_MS);
      await world.store.sessions.reap(PARTITION, 10);
      expect(await readTrail(world, "denied")).toHaveLength(2);

      await world.setTime(DAY_MS + 1);
      await world.store.sessions.reap(PARTITION, 10);
      expect(await readTrail(world, "denied")).toMatchObject([{ eventId: "young" }]);
    },
    { auditRetentionMs: DAY_MS },
  );

  test("one append writes at most 64 denied calls to the audit trail", async (world) => {
    await appendDenied(
      world,
      Array.from({ length: 100 }, (_, index) => `d${index}`),
    );

    expect(await readTrail(world, "denied")).toHaveLength(64);
  });
}

function describeFilters(test: ContractCase): void {
  const read = { partition: PARTITION, stream: "audit", before: undefined, limit: 10 } as const;
  const ANY = { tenantId: "", subject: "", sessionId: "" };

  test("audit filters on tenant, subject and session id return only matching entries", async (world) => {
    const ada = await world.create({ audit: AUDIT });
    const swappedNames = await world.create({ audit: AUDIT, tenantId: SUBJECT, subject: TENANT });

    async function find(filter: Partial<typeof ANY>): Promise<readonly string[]> {
      const page = await world.store.audit.read({ ...read, filter: { ...ANY, ...filter } });
      return page.entries.map(({ sessionId }) => sessionId);
    }
    expect(await find({ tenantId: TENANT })).toEqual([ada.sessionId]);
    expect(await find({ subject: SUBJECT })).toEqual([ada.sessionId]);
    expect(await find({ sessionId: swappedNames.sessionId })).toEqual([swappedNames.sessionId]);
    expect(await find({ tenantId: TENANT, sessionId: swappedNames.sessionId })).toEqual([]);
  });

  test("the audit filter on tenant does not match an admin note that imitates a tenant field", async (world) => {
    const session = await world.create();
    const reasonAdmin = '","tenant":"globex","x":"';
    await world.revoke(session, { cause: { ...cause(), reasonAdmin }, audit: AUDIT });

    const filter = { ...ANY, tenantId: "globex" };
    expect((await world.store.audit.read({ ...read, filter })).entries).toEqual([]);
  });

  test("a filtered audit read stops at its scan limit and returns the offset to continue from", async (world) => {
    await appendDenied(world, ["wanted"], { tenantId: "acme" });
    await appendDenied(world, ["1", "2", "3"], { tenantId: "other" });

    const filter = { ...ANY, tenantId: "acme" };
    const first = await world.store.audit.read({ ...read, stream: "denied", filter, scanLimit: 2 });
    const before = first.through;
    const rest = await world.store.audit.read({ ...read, stream: "denied", filter, before });

    expect(first).toEqual({ entries: [], through: { atMs: START_MS, order: 2 }, scanned: 2 });
    expect(rest).toMatchObject({ entries: [{ eventId: "wanted" }], through: undefined });
  });

  test("an audit read with a start time omits older entries", async (world) => {
    await appendDenied(world, ["old"]);
    await world.setTime(5);
    await appendDenied(world, ["young"]);

    const sinceMs = START_MS + 5;
    const page = await world.store.audit.read({ ...read, stream: "denied", sinceMs });

    expect(page).toMatchObject({ entries: [{ eventId: "young" }], through: undefined });
  });
}

function revisionOf(result: object): Revision | undefined {
  return "revision" in result ? (result.revision as Revision) : undefined;
}
