import type { Precondition } from "#server/store/commands/common.ts";
import { describe, expect } from "vitest";

import {
  type ContractCase,
  PARTITION,
  request,
  type SessionCredential,
  START_MS,
  SUBJECT,
  TENANT,
  type World,
} from "../world.ts";

const FOREIGN = { tenantIds: ["globex", "initech"] };
const OWN = { tenantIds: ["globex", TENANT] };

/** Tests the ownership checks for a caller that is restricted to some tenants (S-28). */
export function describeTenants(test: ContractCase): void {
  async function touch(
    world: World,
    { sessionId, tokenDigest }: SessionCredential,
    tenantIds: readonly string[] | undefined,
  ): Promise<readonly string[]> {
    const uses = [{ sessionId, tokenDigest, idleForMs: 0 }];
    return await world.report(uses, tenantIds);
  }

  async function read(
    world: World,
    { sessionId }: SessionCredential,
    precondition: Precondition,
  ): Promise<string> {
    return (await world.store.sessions.read(sessionId, precondition))?.state ?? "nothing";
  }

  async function revoke(
    world: World,
    { sessionId }: SessionCredential,
    overrides: Partial<Parameters<World["store"]["sessions"]["revoke"]>[0]>,
  ): Promise<string> {
    const result = await world.store.sessions.revoke({
      sessionId,
      presentedDigest: undefined,
      cause: { reason: "admin", initiatingEntity: "admin", reasonAdmin: "", reasonUser: "" },
      request: undefined,
      eventId: "revoked",
      ...overrides,
    });
    return result.kind;
  }

  describe("a session of another tenant", () => {
    test('revoking another tenant\'s session returns "no-record" and changes nothing', async (world) => {
      const session = await world.create();

      expect(await revoke(world, session, { precondition: FOREIGN })).toBe("no-record");

      expect(await world.outcome(session)).toBe("valid");
      expect(await world.events()).toEqual([]);
    });

    test("a revocation retried by a caller of another tenant does not return the first result", async (world) => {
      const session = await world.create();
      const repeatable = { request: request("revoke") };
      await revoke(world, session, { ...repeatable, precondition: OWN });

      expect(await revoke(world, session, { ...repeatable, precondition: FOREIGN })).toBe(
        "no-record",
      );
      expect(await revoke(world, session, { ...repeatable, precondition: OWN })).toBe("revoked");
    });

    test('rotating another tenant\'s session returns "not-found" for both current and retired tokens', async (world) => {
      const first = await world.create();
      const second = await world.rotate(first, "login");
      // By now, reusing the retired token would revoke the session if the tenant check came second.
      await world.setTime(31_000);

      for (const credential of [first, second]) {
        expect(await world.tryRotate(credential, "periodic", { precondition: FOREIGN })).toEqual({
          kind: "refused",
          outcome: "not-found",
          end: undefined,
          revision: undefined,
        });
      }

      expect(await world.outcome(second)).toBe("valid");
    });

    test('a rotation retried by a caller of another tenant returns "not-found"', async (world) => {
      const session = await world.create();
      const repeatable = { request: request("rotate") };
      await world.rotate(session, "login", repeatable);

      const repeat = await world.tryRotate(session, "login", {
        ...repeatable,
        precondition: FOREIGN,
      });

      expect(repeat).toMatchObject({ kind: "refused", outcome: "not-found" });
    });

    test("reading another tenant's session returns nothing, whether it is active or revoked", async (world) => {
      const session = await world.create();

      for (const precondition of [FOREIGN, { tenantIds: [] }]) {
        expect(await read(world, session, precondition)).toBe("nothing");
      }
      await world.revoke(session);
      expect(await read(world, session, FOREIGN)).toBe("nothing");
      expect(await read(world, session, OWN)).toBe("revoked");
    });

    test('updating another tenant\'s session returns "not-found" and changes nothing', async (world) => {
      const session = await world.create();

      const change = { precondition: FOREIGN, invalidateCaches: true };
      expect(await world.update(session, change)).toEqual({ kind: "not-found" });

      expect(await world.store.sessions.read(session.sessionId)).toMatchObject({ version: 1 });
      expect(await world.events()).toEqual([]);
    });

    test('an update retried by a caller of another tenant returns "not-found"', async (world) => {
      const session = await world.create();
      const repeatable = { request: request("update") };
      await world.update(session, { ...repeatable, precondition: OWN });

      for (const argumentsDigest of ["arguments", "others"]) {
        const repeat = { request: request("update", argumentsDigest), precondition: FOREIGN };
        expect(await world.update(session, repeat)).toEqual({ kind: "not-found" });
      }
      expect((await world.update(session, { ...repeatable, precondition: OWN })).kind).toBe(
        "updated",
      );
    });

    test("once a session is deleted, only a caller without tenant restrictions gets a retry's stored result", async (world) => {
      const policy = { idleTimeoutMs: 0, absoluteTimeoutMs: 60_000, retentionMs: 10_000 };
      const session = await world.create({ policy });
      const rotated = { request: request("rotate") };
      const revoked = { request: request("revoke") };
      await world.rotate(session, "login", rotated);
      await revoke(world, session, revoked);
      await world.setTime(70_000);
      await world.store.sessions.reap(PARTITION, 1_000);
      await world.store.sessions.reap(PARTITION, 1_000);
      expect(await world.state(session)).toBe("gone");

      // The session's tenant is no longer known, so a tenant-restricted caller gets no result.
      for (const precondition of [FOREIGN, OWN]) {
        expect(await revoke(world, session, { ...revoked, precondition })).toBe("no-record");
        expect(await world.tryRotate(session, "login", { ...rotated, precondition })).toMatchObject(
          {
            kind: "refused",
            outcome: "not-found",
          },
        );
      }
      expect(await revoke(world, session, revoked)).toBe("revoked");
      expect((await world.tryRotate(session, "login", rotated)).kind).toBe("superseded");
    });

    test('touching another tenant\'s session returns "not-found" and does not extend its idle deadline', async (world) => {
      const session = await world.create({ policy: { idleTimeoutMs: 60_000 } });
      await world.setTime(50_000);

      expect(await touch(world, session, FOREIGN.tenantIds)).toEqual(["not-found"]);
      expect(await touch(world, session, [])).toEqual(["not-found"]);

      await world.setTime(60_000);
      expect(await world.outcome(session)).toBe("expired-idle");
    });
  });

  describe("a session of one of the caller's tenants", () => {
    test("a caller can touch, rotate and revoke a session in one of its own tenants", async (world) => {
      const session = await world.create();

      expect(await touch(world, session, OWN.tenantIds)).toEqual(["valid"]);
      const successor = await world.rotate(session, "login", { precondition: OWN });
      expect(await revoke(world, successor, { precondition: OWN })).toBe("revoked");
    });

    test("a batch of touches checks the tenant of each session separately", async (world) => {
      const own = await world.create({ tenantId: "globex" });
      const other = await world.create();
      const uses = [own, other].map(({ sessionId, tokenDigest }) => ({
        sessionId,
        tokenDigest,
        idleForMs: 0,
      }));

      const outcomes = await world.report(uses, ["globex"]);

      expect(outcomes).toEqual(["valid", "not-found"]);
    });

    test("a touch that names a tenant applies only if the session belongs to that tenant", async (world) => {
      const session = await world.create({ policy: { idleTimeoutMs: 60_000 } });
      const { sessionId, tokenDigest } = session;
      await world.setTime(50_000);
      const activity = { sessionId, tokenDigest, idleForMs: 0 };
      const touches = [
        { ...activity, tenantId: "globex" },
        { ...activity, tenantId: "globex" },
        activity,
      ];

      expect(await world.report(touches.slice(0, 2))).toEqual(["not-found", "not-found"]);
      // Neither touch recorded activity.
      expect((await world.store.sessions.read(sessionId))?.lastSeenAtMs).toBe(START_MS);
      const own = { ...activity, tenantId: TENANT };
      expect(await world.report([own, ...touches])).toEqual([
        "valid",
        "not-found",
        "not-found",
        "valid",
      ]);
      expect(await world.report([own], ["globex"])).toEqual(["not-found"]);
    });
  });

  describe("a session of another subject", () => {
    const MALLORY = { tenantIds: [TENANT], subject: "mallory" };
    const ALICE = { tenantIds: [TENANT], subject: SUBJECT };
    const NOBODY = { tenantIds: [TENANT], subject: "" };

    test("a read, update or revocation that names a subject succeeds only for that subject's session", async (world) => {
      const session = await world.create();

      for (const precondition of [MALLORY, NOBODY]) {
        expect(await read(world, session, precondition)).toBe("nothing");
        expect((await world.update(session, { precondition })).kind).toBe("not-found");
        expect(await revoke(world, session, { precondition })).toBe("no-record");
      }
      expect(await world.events()).toEqual([]);

      expect(await read(world, session, ALICE)).toBe("active");
      expect((await world.update(session, { precondition: ALICE })).kind).toBe("updated");
      expect(await revoke(world, session, { precondition: ALICE })).toBe("revoked");
    });

    test("a subject with the same name in another tenant cannot read or revoke the session", async (world) => {
      const session = await world.create();
      const namesake = { tenantIds: ["globex"], subject: SUBJECT };

      expect(await read(world, session, namesake)).toBe("nothing");
      expect(await revoke(world, session, { precondition: namesake })).toBe("no-record");
      const either = { tenantIds: ["globex", TENANT], subject: SUBJECT };
      expect(await read(world, session, either)).toBe("active");
    });

    test("an update or revocation retried for another subject does not return the first result", async (world) => {
      const session = await world.create();
      const updated = { request: request("update") };
      const revoked = { request: request("revoke") };
      await world.update(session, { ...updated, precondition: ALICE });
      await revoke(world, session, { ...revoked, precondition: ALICE });

      const update = await world.update(session, { ...updated, precondition: MALLORY });
      expect(update.kind).toBe("not-found");
      expect(await revoke(world, session, { ...revoked, precondition: MALLORY })).toBe("no-record");
      expect(await revoke(world, session, { ...revoked, precondition: ALICE })).toBe("revoked");
    });

    test("an anonymous session passes the subject check only for the empty subject", async (world) => {
      const anonymous = await world.create({ subject: "" });

      expect(await read(world, anonymous, ALICE)).toBe("nothing");
      expect(await revoke(world, anonymous, { precondition: ALICE })).toBe("no-record");
      expect(await read(world, anonymous, NOBODY)).toBe("active");
      expect(await revoke(world, anonymous, { precondition: NOBODY })).toBe("revoked");
    });
  });
}
