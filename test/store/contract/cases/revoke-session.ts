import type { InitiatingEntity, RevocationReason } from "#server/session/outcome.ts";
import { describe, expect } from "vitest";

import {
  cause,
  type ContractCase,
  freshDigest,
  mustBe,
  PARTITION,
  request,
  START_MS,
} from "../world.ts";

// The record types make compilation fail if a new reason or initiator is missing here.
const REASONS = Object.keys({
  unspecified: true,
  "user-logout": true,
  admin: true,
  "credential-change": true,
  "account-disabled": true,
  "limit-exceeded": true,
  "token-reuse": true,
  "security-policy": true,
  "client-disconnect": true,
  replaced: true,
} satisfies Record<RevocationReason, true>) as RevocationReason[];
const ENTITIES = Object.keys({
  unspecified: true,
  admin: true,
  user: true,
  policy: true,
  system: true,
} satisfies Record<InitiatingEntity, true>) as InitiatingEntity[];

export function describeRevoke(test: ContractCase): void {
  describe("revoking one session", () => {
    test('every validation that starts after a revocation returns "revoked", R1', async (world) => {
      const session = await world.create();
      await world.setTime(1_000);

      const revoked = mustBe(
        await world.revoke(session, { cause: cause("account-disabled"), eventId: "the end" }),
        "revoked",
      );

      const end = {
        reason: "account-disabled",
        atMs: START_MS + 1_000,
        initiatingEntity: "admin",
        reasonUser: "Signed out by support",
      };
      expect(await world.validate(session)).toMatchObject({ outcome: "revoked", end });
      expect(await world.store.sessions.read(session.sessionId)).toMatchObject({
        state: "revoked",
        end,
      });
      expect(await world.events()).toEqual([
        {
          revision: revoked.revision,
          eventId: "the end",
          kind: "revoked",
          trigger: undefined,
          target: { kind: "session", sessionId: session.sessionId },
          cutoff: undefined,
          tenantId: "acme",
          reason: "account-disabled",
          initiatingEntity: "admin",
          atMs: START_MS + 1_000,
        },
      ]);
    });

    test("every revocation reason and initiator is preserved in validations, reads and log events", async (world) => {
      for (const [index, reason] of REASONS.entries()) {
        const initiatingEntity = ENTITIES[index % ENTITIES.length] ?? "unspecified";
        const session = await world.create({ subject: "", policy: { maxSessionsPerSubject: 0 } });

        await world.revoke(session, { cause: { ...cause(reason), initiatingEntity } });

        const fields = { reason, initiatingEntity };
        expect(await world.validate(session)).toMatchObject({ end: fields });
        expect(await world.store.sessions.read(session.sessionId)).toMatchObject({ end: fields });
        expect((await world.events()).at(-1)).toMatchObject(fields);
      }
    });

    test(
      "a session revocation returns the largest staleness bound granted to caches",
      async (world) => {
        const session = await world.create();

        expect(await world.revoke(session)).toMatchObject({ leaseMaxMs: 7_000 });
        expect(await world.revoke(session)).toMatchObject({ leaseMaxMs: 7_000 });
      },
      { maxStalenessMs: 7_000 },
    );

    test("a session can be revoked with its current token, a grace-period token or a retired token", async (world) => {
      for (const presented of ["current", "grace", "retired"] as const) {
        const retired = await world.create({ subject: "" });
        const grace = await world.rotate(retired, "periodic");
        const current = await world.rotate(grace, "periodic");
        const { tokenDigest } = { current, grace, retired }[presented];

        expect(await world.revoke(current, { presentedDigest: tokenDigest })).toMatchObject({
          kind: "revoked",
        });
        expect(await world.outcome(current)).toBe("revoked");
      }
    });

    test('revoking with an unknown token returns "not-found" and changes nothing', async (world) => {
      const session = await world.create();

      expect(
        await world.revoke(session, { presentedDigest: freshDigest(), notifiesCaches: true }),
      ).toEqual({
        kind: "not-found",
      });
      expect(await world.outcome(session)).toBe("valid");
      expect(await world.events()).toEqual([]);
    });

    test('revoking an unknown session id returns "no-record" and logs no event', async (world) => {
      expect(await world.revoke(world.createCommand())).toEqual({ kind: "no-record" });
      expect(await world.events()).toEqual([]);
    });

    test("revoking an unknown session id with notifiesCaches logs a CHANGED event for caches, R1", async (world) => {
      const { sessionId } = world.createCommand();

      const { revision } = mustBe(
        await world.revoke({ sessionId }, { notifiesCaches: true }),
        "caches-notified",
      );

      expect(await world.events()).toMatchObject([
        { revision, kind: "changed", target: { kind: "session", sessionId }, tenantId: "" },
      ]);
    });

    test("revoking another tenant's session or an unknown id logs events only for the caller's tenants, S-28", async (world) => {
      const foreign = await world.create();
      const precondition = { tenantIds: ["globex", "initech"] };

      for (const session of [foreign, world.createCommand()]) {
        mustBe(
          await world.revoke(session, { precondition, notifiesCaches: true }),
          "caches-notified",
        );
      }

      const tenantIds = (await world.events()).map(({ tenantId }) => tenantId);
      expect(tenantIds).toEqual(["globex", "initech", "globex", "initech"]);
      expect(await world.outcome(foreign)).toBe("valid");
    });

    test("an expired session can still be revoked", async (world) => {
      const session = await world.create({ policy: { idleTimeoutMs: 1_000 } });
      await world.setTime(1_000);

      expect(await world.revoke(session)).toMatchObject({ kind: "revoked" });
      expect(await world.validate(session)).toMatchObject({
        outcome: "revoked",
        end: { reason: "admin" },
      });
    });

    test("revoking a session twice returns the first revocation's revision and keeps its reason", async (world) => {
      const session = await world.create();
      const first = mustBe(await world.revoke(session), "revoked");

      const second = await world.revoke(session, { cause: cause("user-logout") });

      expect(second).toMatchObject({ kind: "already-revoked", revision: first.revision });
      expect(await world.validate(session)).toMatchObject({ end: { reason: "admin" } });
      expect(await world.events()).toHaveLength(1);
    });

    test("revoking a session already revoked with its subject returns that revocation's revision", async (world) => {
      const session = await world.create();
      const cutoff = mustBe(await world.revokeSubject(), "revoked");

      expect(await world.revoke(session)).toMatchObject({
        kind: "already-revoked",
        revision: cutoff.revision,
      });
      expect(await world.events()).toHaveLength(1);
    });

    test("a session covered by several group revocations reports the earliest one", async (world) => {
      const session = await world.create();
      const first = mustBe(
        await world.revokeScope(
          { kind: "tenant", tenantId: "acme", clientId: "", createdBeforeMs: undefined },
          { cause: cause("security-policy") },
        ),
        "revoked",
      );
      await world.revokeSubject();
      await world.revokeScope({ kind: "all" });

      expect(await world.revoke(session)).toMatchObject({ revision: first.revision });
      expect((await world.validate(session)).end?.reason).toBe("security-policy");
    });

    test("16 concurrent revocations of one session log a single event", async (world) => {
      const session = await world.create();

      const results = await Promise.all(Array.from({ length: 16 }, () => world.revoke(session)));

      expect(results.filter(({ kind }) => kind === "revoked")).toHaveLength(1);
      expect(await world.events()).toHaveLength(1);
    });

    test("a retried revocation returns the first result and logs no second event", async (world) => {
      const session = await world.create();
      const first = await world.revoke(session, { request: request("revoke") });

      expect(await world.revoke(session, { request: request("revoke") })).toEqual(first);
      expect(await world.events()).toHaveLength(1);
    });

    test("a revocation that reuses a request id with different arguments is rejected", async (world) => {
      const session = await world.create();
      await world.revoke(session, { request: request("revoke") });

      expect(await world.revoke(session, { request: request("revoke", "other") })).toEqual({
        kind: "request-id-reused",
      });
    });

    test("a revocation that changed nothing does not consume its request id", async (world) => {
      const session = await world.create();
      await world.revoke(session, {
        presentedDigest: freshDigest(),
        request: request("revoke"),
      });

      expect(await world.revoke(session, { request: request("revoke", "other") })).toMatchObject({
        kind: "revoked",
      });
    });
  });

  describe("a revoked session", () => {
    test('a revoked session validates as "revoked" until its retention ends, and then as "not-found"', async (world) => {
      const session = await world.create({ policy: { retentionMs: 10_000 } });
      await world.setTime(1_000);
      await world.revoke(session);

      await world.reapAt(10_999);
      expect(await world.outcome(session)).toBe("revoked");

      await world.reapAt(11_000);
      expect(await world.outcome(session)).toBe("not-found");
      expect(await world.store.sessions.read(session.sessionId)).toBeUndefined();
    });

    test("a revoked session stays revoked after touches, updates, rotations and a retried creation, S-08", async (world) => {
      const session = await world.create({ request: request("create") });
      await world.revoke(session);

      await world.setTime(120_000);
      await world.touch(session);
      await world.store.sessions.touch(PARTITION, [{ ...session, idleForMs: 0 }]);
      await world.update(session);
      await world.tryRotate(session, "periodic");
      await world.tryRotate(session, "login");
      await world.tryCreate({ request: request("create") });
      await world.revokeSubject();
      await world.store.sessions.reap(PARTITION, 100);

      expect(await world.outcome(session)).toBe("revoked");
      expect((await world.store.sessions.read(session.sessionId))?.version).toBe(1);
    });

    test("a revocation wins against concurrent touches, updates and rotations, S-08", async (world) => {
      for (let round = 0; round < 20; round += 1) {
        const session = await world.create({ subject: "" });
        const others = Array.from({ length: 5 }, () => [
          world.touch(session),
          world.store.sessions.touch(PARTITION, [{ ...session, idleForMs: 0 }]),
          world.update(session),
          world.tryRotate(session, "periodic"),
        ]).flat();
        const revoked = await world.revoke(session);
        const outcomes = await Promise.all([world.outcome(session), world.outcome(session)]);
        await Promise.all(others);

        expect(revoked.kind).toBe("revoked");
        expect(new Set(outcomes)).toEqual(new Set(["revoked"]));
        expect(await world.outcome(session)).toBe("revoked");
      }
    });
  });
}
