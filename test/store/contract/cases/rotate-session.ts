import type { RotationTrigger } from "#server/session/outcome.ts";
import { describe, expect } from "vitest";

import {
  type ContractCase,
  freshDigest,
  mustBe,
  request,
  type SessionCredential,
  START_MS,
  type World,
} from "../world.ts";

const FIXATION_DEFENCE: readonly RotationTrigger[] = [
  "login",
  "reauthentication",
  "privilege-change",
  "credential-change",
];

/** Tests token rotation (P-74 to P-78). */
export function describeRotate(test: ContractCase): void {
  describePeriodic(test);
  describeFixationDefence(test);
  describeReuse(test);
  describeRotationRefusals(test);
  describeRotationRetries(test);
}

function describePeriodic(test: ContractCase): void {
  describe("a PERIODIC rotation", () => {
    test("a PERIODIC rotation issues a new token and keeps the old one valid for the grace period", async (world) => {
      const session = await world.create({ policy: { rotationGraceMs: 30_000 } });
      await world.setTime(1_000);

      const next = await world.rotate(session, "periodic", { eventId: "the rotation" });

      expect(next).toMatchObject({ previousValidForMs: 30_000 });
      expect(await world.validate(next)).toMatchObject({
        outcome: "valid",
        graceLeftMs: undefined,
      });
      expect(await world.validate(session)).toMatchObject({
        outcome: "valid",
        graceLeftMs: 30_000,
      });
      expect(await world.events()).toMatchObject([
        {
          revision: next.revision,
          eventId: "the rotation",
          kind: "changed",
          trigger: "periodic",
          cutoff: undefined,
          target: { kind: "session", sessionId: session.sessionId },
        },
      ]);
    });

    for (const [offsetMs, outcome, graceLeftMs] of [
      [-1, "valid", 1],
      [0, "rotated", undefined],
      [1, "rotated", undefined],
    ] as const) {
      test(`the old token validates as "${outcome}" at ${offsetMs} ms from the end of its grace period`, async (world) => {
        const session = await world.create({ policy: { rotationGraceMs: 30_000 } });
        const next = await world.rotate(session, "periodic");

        await world.setTime(30_000 + offsetMs);

        const reply = await world.validate(session);
        expect(reply).toMatchObject({ outcome, graceLeftMs });
        expect(reply.end).toBeUndefined();
        expect(await world.outcome(next)).toBe("valid");
      });
    }

    test("a PERIODIC rotation with a grace period of 0 invalidates the old token immediately", async (world) => {
      const session = await world.create({ policy: { rotationGraceMs: 0 } });

      const next = await world.rotate(session, "periodic");

      expect(next.previousValidForMs).toBe(0);
      expect(await world.outcome(session)).toBe("rotated");
    });

    test("a PERIODIC rotation with a token in its grace period returns the same new token again", async (world) => {
      const session = await world.create();
      const first = await world.rotate(session, "periodic");
      await world.setTime(10_000);

      const second = await world.rotate(session, "periodic");

      expect(second).toMatchObject({
        nonce: first.nonce,
        successorDigest: first.successorDigest,
        revision: first.revision,
        previousValidForMs: 20_000,
      });
      expect(await world.events()).toHaveLength(1);
    });

    test("64 concurrent PERIODIC rotations all return the same new token, S-06", async (world) => {
      const session = await world.create();

      const results = await Promise.all(
        Array.from({ length: 64 }, () => world.rotate(session, "periodic")),
      );

      expect(new Set(results.map(({ successorDigest }) => successorDigest)).size).toBe(1);
      expect(new Set(results.map(({ nonce }) => nonce)).size).toBe(1);
      expect(await world.events()).toHaveLength(1);
    });

    test("a second PERIODIC rotation ends the grace period of the first token", async (world) => {
      const first = await world.create();
      const second = await world.rotate(first, "periodic");
      await world.setTime(1_000);

      const third = await world.rotate(second, "periodic");

      expect(await world.outcome(first)).toBe("rotated");
      expect(await world.validate(second)).toMatchObject({
        outcome: "valid",
        graceLeftMs: 30_000,
      });
      expect(await world.outcome(third)).toBe("valid");
      expect(await world.tryRotate(first, "periodic")).toMatchObject({
        kind: "refused",
        outcome: "rotated",
      });
    });

    test("a PERIODIC rotation keeps the session's id, version, creation time and absolute deadline", async (world) => {
      const session = await world.create();
      await world.setTime(60_000);

      const { record } = await world.rotate(session, "periodic");

      expect(record).toMatchObject({
        sessionId: session.sessionId,
        version: 1,
        createdAtMs: START_MS,
        absoluteDeadlineMs: session.record.absoluteDeadlineMs,
        issued: session.record.issued,
        state: "active",
      });
      expect(record.data).toEqual(session.record.data);
    });
  });
}

function describeFixationDefence(test: ContractCase): void {
  describe("a non-periodic rotation, which prevents session fixation", () => {
    for (const trigger of FIXATION_DEFENCE) {
      test(`a ${trigger} rotation invalidates the presented token immediately, S-06`, async (world) => {
        const session = await world.create();

        const next = await world.rotate(session, trigger);

        expect(next.previousValidForMs).toBe(0);
        expect(await world.outcome(session)).toBe("rotated");
        expect(await world.outcome(next)).toBe("valid");
        expect(await world.events()).toMatchObject([{ kind: "changed", trigger }]);
      });

      test(`a ${trigger} rotation with a grace-period token issues a new token, not the periodic one`, async (world) => {
        const session = await world.create();
        const tab = await world.rotate(session, "periodic");

        const next = await world.rotate(session, trigger);

        expect(next.successorDigest).not.toBe(tab.successorDigest);
        expect(next.nonce).not.toBe(tab.nonce);
        expect(await world.outcome(session)).toBe("rotated");
        expect(await world.outcome(next)).toBe("valid");
      });
    }

    test("a login rotation invalidates a token that another party obtained by PERIODIC rotation", async (world) => {
      const session = await world.create();
      const stolen = await world.rotate(session, "periodic");

      await world.rotate(session, "login");

      expect(await world.outcome(stolen)).toBe("rotated");
      expect(await world.tryRotate(stolen, "periodic")).toMatchObject({
        kind: "refused",
        outcome: "rotated",
      });
    });

    test("a PERIODIC rotation with the pre-login token cannot obtain the post-login token", async (world) => {
      const session = await world.create();
      const next = await world.rotate(session, "login");

      expect(await world.tryRotate(session, "periodic")).toMatchObject({
        kind: "refused",
        outcome: "rotated",
        revision: undefined,
      });
      expect(await world.outcome(next)).toBe("valid");
    });

    test("of two concurrent login rotations, one is rejected and the other's token stays valid", async (world) => {
      const session = await world.create();

      const results = await Promise.all([
        world.tryRotate(session, "login"),
        world.tryRotate(session, "login"),
      ]);

      const [winner, loser] =
        results[0].kind === "rotated" ? [results[0], results[1]] : [results[1], results[0]];
      const { successorDigest } = mustBe(winner, "rotated");
      expect(loser).toMatchObject({ kind: "refused", outcome: "rotated" });
      expect(await world.outcome({ ...session, tokenDigest: successorDigest })).toBe("valid");
    });

    test("a reauthentication rotation also updates the session's data, version and assurance level", async (world) => {
      const session = await world.create();
      const raised = {
        data: Buffer.from("raised"),
        expectedVersion: 1,
        authentication: { aal: 2, amr: ["otp"], authenticationAgeMs: 0 },
      };

      const next = await world.rotate(session, "reauthentication", { dataUpdate: raised });

      expect(next.record).toMatchObject({ version: 2 });
      expect(next.record.data).toEqual(Buffer.from("raised"));
      expect(
        await world.validate(next, {
          requirements: { minAal: 2, maxAuthAgeMs: 0, requiredAmr: ["otp"] },
        }),
      ).toMatchObject({ outcome: "valid", authenticatedAtMs: START_MS });
    });

    test("a rotation without an authentication time keeps the previous authentication time", async (world) => {
      const session = await world.create({
        authentication: { aal: 1, amr: [], authenticationAgeMs: 5_000 },
      });
      await world.setTime(60_000);
      const authentication = { aal: 2, amr: [], authenticationAgeMs: undefined };
      const raised = { data: Buffer.from("raised"), expectedVersion: 1, authentication };

      const next = await world.rotate(session, "privilege-change", { dataUpdate: raised });

      expect(await world.validate(next)).toMatchObject({ authenticatedAtMs: START_MS - 5_000 });
    });

    test("a rotation that expects an outdated version returns a conflict and changes nothing", async (world) => {
      const session = await world.create();
      await world.update(session);
      const raised = {
        data: Buffer.from("raised"),
        expectedVersion: 1,
        authentication: { aal: 2, amr: [], authenticationAgeMs: undefined },
      };

      expect(await world.tryRotate(session, "login", { dataUpdate: raised })).toEqual({
        kind: "version-conflict",
        version: 2,
      });
      expect(await world.outcome(session)).toBe("valid");
      expect(await world.events()).toEqual([]);
    });

    test("a login rotation does not extend the absolute deadline", async (world) => {
      const session = await world.create({
        policy: { absoluteTimeoutMs: 60_000, idleTimeoutMs: 0 },
      });
      await world.setTime(59_999);
      const next = await world.rotate(session, "login");

      await world.setTime(60_000);

      expect(await world.outcome(next)).toBe("expired-absolute");
    });
  });
}

function describeReuse(test: ContractCase): void {
  describe("a retired token (rotated and past any grace period)", () => {
    for (const [offsetMs, outcome] of [
      [-1, "rotated"],
      [0, "revoked"],
      [1, "revoked"],
    ] as const) {
      test(`rotating with a token ${30_000 + offsetMs} ms after it was retired returns "${outcome}"`, async (world) => {
        const session = await world.create();
        await world.setTime(1_000);
        const next = await world.rotate(session, "login");

        await world.setTime(31_000 + offsetMs);

        expect(await world.tryRotate(session, "login")).toMatchObject({ kind: "refused", outcome });
        expect(await world.outcome(next)).toBe(outcome === "rotated" ? "valid" : "revoked");
      });
    }

    test("the 30 s tolerance for reusing a token starts at the end of its grace period", async (world) => {
      const session = await world.create({ policy: { rotationGraceMs: 10_000 } });
      await world.rotate(session, "periodic");

      await world.setTime(39_999);
      expect(await world.tryRotate(session, "periodic")).toMatchObject({ outcome: "rotated" });
      await world.setTime(40_000);
      expect(await world.tryRotate(session, "periodic")).toMatchObject({ outcome: "revoked" });
    });

    test('reusing a retired token for rotation revokes the session with one "token-reuse" event', async (world) => {
      const session = await world.create();
      const next = await world.rotate(session, "login");
      await world.setTime(30_000);

      const reuse = mustBe(
        await world.tryRotate(session, "periodic", { eventId: "the reuse" }),
        "refused",
      );

      const end = { reason: "token-reuse", atMs: START_MS + 30_000, initiatingEntity: "system" };
      expect(reuse).toMatchObject({ outcome: "revoked", end });
      expect((await world.events()).at(-1)).toMatchObject({
        revision: reuse.revision,
        eventId: "the reuse",
        kind: "revoked",
        reason: "token-reuse",
        initiatingEntity: "system",
      });
      expect(await world.validate(next)).toMatchObject({ outcome: "revoked", end });
      expect(await world.tryRotate(session, "periodic")).toMatchObject({
        kind: "refused",
        outcome: "revoked",
        end,
        revision: undefined,
      });
      expect(await world.events()).toHaveLength(2);
    });

    test('validating a retired token returns "rotated" and does not revoke the session', async (world) => {
      const session = await world.create();
      const next = await world.rotate(session, "login");
      await world.setTime(60_000);

      expect(await world.validate(session, { touch: true })).toMatchObject({
        outcome: "rotated",
        end: undefined,
        record: undefined,
      });

      expect(await world.outcome(next)).toBe("valid");
      expect(await world.events()).toHaveLength(1);
    });

    test('the last four retired tokens validate as "rotated", and an older one as "not-found"', async (world) => {
      const credentials: SessionCredential[] = [await world.create()];
      for (let count = 0; count < 5; count += 1) {
        credentials.push(
          await world.rotate(credentials.at(-1) ?? expect.fail("no credential"), "login"),
        );
      }

      const outcomes = [];
      for (const credential of credentials) {
        outcomes.push(await world.outcome(credential));
      }

      expect(outcomes).toEqual(["not-found", "rotated", "rotated", "rotated", "rotated", "valid"]);
    });

    test("rotating with a token older than the last four retired ones does not revoke the session", async (world) => {
      const credentials: SessionCredential[] = [await world.create()];
      for (let count = 0; count < 5; count += 1) {
        credentials.push(
          await world.rotate(credentials.at(-1) ?? expect.fail("no credential"), "login"),
        );
      }
      await world.setTime(60_000);

      expect(
        await world.tryRotate(credentials[0] ?? expect.fail("no credential"), "login"),
      ).toMatchObject({
        kind: "refused",
        outcome: "not-found",
      });
      expect(await world.outcome(credentials.at(-1) ?? expect.fail("no credential"))).toBe("valid");
    });
  });
}

function describeRotationRefusals(test: ContractCase): void {
  describe("any token rotation", () => {
    test("a rotation replaces the recovery token, or removes it if no new one is given", async (world) => {
      const first = await world.create({ recoveryDigest: freshDigest() });
      const recoveryDigest = freshDigest();
      const second = await world.rotate(first, "login", { recoveryDigest });
      const withOne = await world.recoveryDigest(second);
      const third = await world.rotate(second, "login", { recoveryDigest: undefined });

      expect(withOne).toBe(recoveryDigest);
      expect(await world.recoveryDigest(third)).toBeUndefined();
    });

    test('a rotation with an unknown token returns "not-found" and changes nothing, S-02', async (world) => {
      const session = await world.create();

      for (const trigger of ["periodic", "login"] as const) {
        expect(await world.tryRotate({ ...session, tokenDigest: freshDigest() }, trigger)).toEqual({
          kind: "refused",
          outcome: "not-found",
          end: undefined,
          revision: undefined,
        });
      }
      expect(await world.outcome(session)).toBe("valid");
      expect(await world.events()).toEqual([]);
    });

    test('rotating an unknown session returns "not-found"', async (world) => {
      expect(await world.tryRotate(world.createCommand(), "login")).toMatchObject({
        kind: "refused",
        outcome: "not-found",
      });
    });

    test("rotating a revoked or expired session is rejected with the matching outcome", async (world) => {
      const revoked = await world.create();
      const idle = await world.create({ policy: { idleTimeoutMs: 1_000 } });
      const absolute = await world.create({
        policy: { idleTimeoutMs: 0, absoluteTimeoutMs: 1_000 },
      });
      await world.revoke(revoked);
      await world.setTime(1_000);

      expect(await world.tryRotate(revoked, "periodic")).toMatchObject({
        kind: "refused",
        outcome: "revoked",
        end: { reason: "admin" },
        revision: undefined,
      });
      expect(await world.tryRotate(idle, "login")).toMatchObject({
        outcome: "expired-idle",
        end: { atMs: START_MS + 1_000 },
      });
      expect(await world.tryRotate(absolute, "login")).toMatchObject({
        outcome: "expired-absolute",
      });
    });

    test("rotating a session that was revoked with its subject is rejected with that reason", async (world) => {
      const session = await world.create();
      await world.revokeSubject();

      expect(await world.tryRotate(session, "login")).toMatchObject({
        kind: "refused",
        outcome: "revoked",
        end: { reason: "admin" },
        revision: undefined,
      });
    });

    test("a rotated session is still revoked by a later subject revocation", async (world) => {
      const session = await world.create();
      const next = await world.rotate(session, "login");
      await world.revokeSubject();

      expect(await world.outcome(next)).toBe("revoked");
    });
  });
}

function describeRotationRetries(test: ContractCase): void {
  describe("retrying a rotation with the same request id", () => {
    async function rotateTwice(
      world: World,
      trigger: RotationTrigger,
    ): Promise<readonly [SessionCredential, Awaited<ReturnType<World["rotate"]>>]> {
      const session = await world.create();
      return [session, await world.rotate(session, trigger, { request: request("rotate") })];
    }

    for (const trigger of ["periodic", ...FIXATION_DEFENCE] as const) {
      test(`a retried ${trigger} rotation returns the same new token`, async (world) => {
        const [session, first] = await rotateTwice(world, trigger);

        const again = await world.rotate(session, trigger, { request: request("rotate") });

        expect(again).toMatchObject({
          nonce: first.nonce,
          successorDigest: first.successorDigest,
          revision: first.revision,
          previousValidForMs: first.previousValidForMs,
        });
        expect(await world.events()).toHaveLength(1);
        expect(await world.outcome(first)).toBe("valid");
      });
    }

    test("a rotation retried after 60 s is not treated as token reuse", async (world) => {
      const [session, first] = await rotateTwice(world, "login");
      await world.setTime(60_000);

      const again = await world.rotate(session, "login", { request: request("rotate") });

      expect(again.successorDigest).toBe(first.successorDigest);
      expect(await world.outcome(first)).toBe("valid");
    });

    test("a login rotation repeated with a different request id does not obtain the new token", async (world) => {
      const [session, first] = await rotateTwice(world, "login");

      const other = await world.tryRotate(session, "login", { request: request("another") });

      expect(other).toMatchObject({ kind: "refused", outcome: "rotated" });
      expect(await world.outcome(first)).toBe("valid");
    });

    test("a rotation that reuses a request id with different arguments is rejected", async (world) => {
      const [session, first] = await rotateTwice(world, "login");

      expect(
        await world.tryRotate(session, "login", { request: request("rotate", "other") }),
      ).toEqual({ kind: "request-id-reused" });
      expect(await world.outcome(first)).toBe("valid");
    });

    test('a retried rotation returns "superseded" if its new token has since been retired', async (world) => {
      const [session, first] = await rotateTwice(world, "login");
      await world.rotate(first, "login");

      expect(await world.tryRotate(session, "login", { request: request("rotate") })).toEqual({
        kind: "superseded",
        sessionId: session.sessionId,
      });
    });

    test("a retried rotation still returns its new token while that token is in its grace period", async (world) => {
      const [session, first] = await rotateTwice(world, "login");
      await world.rotate(first, "periodic");

      const again = await world.rotate(session, "login", { request: request("rotate") });

      expect(again.successorDigest).toBe(first.successorDigest);
    });

    test('a retried rotation returns "superseded" if the session has since been revoked', async (world) => {
      const [session] = await rotateTwice(world, "login");
      await world.revoke(session);

      expect((await world.tryRotate(session, "login", { request: request("rotate") })).kind).toBe(
        "superseded",
      );
    });
  });
}
