import { describe, expect } from "vitest";

import {
  cause,
  type ContractCase,
  freshDigest,
  mustBe,
  PARTITION,
  request,
  type SessionCredential,
  SUBJECT,
  subjectOf,
  TENANT,
  type World,
} from "../world.ts";

const FOLLOW = { successors: {} };
const BARRED = { kind: "barred" };

type Overrides = Parameters<World["tryCreate"]>[0];

/** Tests a revocation by the id of a session that a login has continued (P-177). */
export function describeSuccessors(test: ContractCase): void {
  async function end(
    world: World,
    session: SessionCredential,
    reason: "replaced" | "user-logout" = "replaced",
  ): Promise<void> {
    await world.revoke(session, { cause: { ...cause(reason), initiatingEntity: "user" } });
  }

  async function refresh(
    world: World,
    session: SessionCredential,
    overrides?: Overrides,
  ): Promise<SessionCredential> {
    await end(world, session);
    return await world.create({ continues: session.sessionId, ...overrides });
  }

  describe("revoking a session that a login has continued", () => {
    for (const links of [1, 100, 101, 250]) {
      test(`revokes only the last of ${links} successors`, async (world) => {
        const [first, other] = [await world.create(), await world.create()];
        let last: SessionCredential = first;
        for (let link = 0; link < links; link += 1) last = await refresh(world, last);
        const before = await world.head();

        const result = await world.revoke(first, FOLLOW);

        expect(result).toMatchObject({ kind: "revoked", recoveredAs: last.sessionId });
        expect(await world.validate(last)).toMatchObject({ end: { reason: "admin" } });
        expect(await world.outcome(other)).toBe("valid");
        expect(await world.events(before)).toMatchObject([
          { kind: "revoked", target: { kind: "session", sessionId: last.sessionId } },
        ]);
      });
    }

    test("leaves the successor alone unless the command follows successors", async (world) => {
      const first = await world.create();
      const second = await refresh(world, first);
      const third = await world.create();
      await end(world, third);

      expect(await world.revoke(first)).toMatchObject({ kind: "already-revoked" });
      await world.revoke(third);

      expect(await world.outcome(second)).toBe("valid");
      expect(await world.tryCreate({ continues: third.sessionId })).toMatchObject({
        kind: "created",
      });
    });

    for (const reason of ["replaced", "user-logout"] as const) {
      test(`bars the successor of a last session that ended as ${reason}`, async (world) => {
        const first = await world.create();
        const second = await refresh(world, first);
        await end(world, second, reason);
        const before = await world.head();

        const result = await world.revoke(first, FOLLOW);

        expect(result).toMatchObject({ kind: "already-revoked", recoveredAs: second.sessionId });
        expect(await world.revoke(first, FOLLOW)).toEqual(result);
        expect(await world.tryCreate({ continues: second.sessionId })).toEqual(BARRED);
        expect(await world.events(before)).toEqual([]);
        expect(await world.outcome(await world.create())).toBe("valid");
      });
    }

    test("a barred creation evicts no session", async (world) => {
      const [first, other] = [await world.create(), await world.create()];
      await end(world, first);
      await world.revoke(first, FOLLOW);
      const policy = { maxSessionsPerSubject: 1, limitAction: "evict-oldest" } as const;

      expect(await world.tryCreate({ continues: first.sessionId, policy })).toEqual(BARRED);
      expect(await world.outcome(other)).toBe("valid");
    });

    test("neither bars nor revokes the successor of the caller's own session", async (world) => {
      const first = await world.create();
      const own = await refresh(world, first);
      const successors = { own: own.sessionId };
      await end(world, own);

      await world.revoke(first, { successors });
      await world.revoke(own, { successors });
      const last = await world.create({ continues: own.sessionId });
      const result = await world.revoke(first, { successors });
      await world.revoke(own, { successors });

      expect(result).toMatchObject({ kind: "already-revoked", recoveredAs: undefined });
      expect(await world.outcome(last)).toBe("valid");
    });

    test("an own session outside the chain exempts nothing", async (world) => {
      const [first, own] = [await world.create(), await world.create()];
      const last = await refresh(world, first);

      await world.revoke(first, { successors: { own: own.sessionId } });

      expect(await world.outcome(last)).toBe("revoked");
    });

    test("a failed precondition neither revokes nor bars a successor, S-28", async (world) => {
      const first = await world.create();
      const second = await refresh(world, first);
      const preconditions = [
        { tenantIds: [TENANT], subject: "mallory" },
        { tenantIds: ["other"], subject: SUBJECT },
      ];
      async function revokeAsOthers(): Promise<void> {
        for (const precondition of preconditions) {
          const result = await world.revoke(first, { ...FOLLOW, precondition });
          expect(result).toEqual({ kind: "no-record" });
        }
      }

      await revokeAsOthers();
      expect(await world.outcome(second)).toBe("valid");
      await end(world, second);
      await revokeAsOthers();
      expect(await world.outcome(await world.create({ continues: second.sessionId }))).toBe(
        "valid",
      );
    });

    for (const [name, from, to] of [
      ["another subject", {}, { subject: subjectOf(PARTITION) }],
      ["another tenant", {}, { tenantId: "other" }],
      ["a guest", { subject: "" }, { subject: "" }],
    ] as const) {
      test(`never leads into a session of ${name}`, async (world) => {
        const first = await world.create(from);
        const second = await refresh(world, first, to);

        const result = await world.revoke(first, FOLLOW);

        expect(result).toMatchObject({ kind: "already-revoked", recoveredAs: undefined });
        expect(await world.state(second)).toBe("active");
        expect(await world.tryCreate({ ...to, continues: first.sessionId })).toMatchObject({
          kind: "created",
        });
      });
    }

    test("follows recoveries before and after a login", async (world) => {
      const policy = { idleTimeoutMs: 60_000, recoveryWindowMs: 3_600_000 };
      const recoveryDigest = freshDigest();
      const terms = { policy, recoveryDigest };
      async function recover({ sessionId }: SessionCredential, atMs: number) {
        await world.setTime(atMs);
        return await world.create({ ...terms, recovers: { sessionId, recoveryDigest } });
      }
      const first = await world.create(terms);
      const continued = await refresh(world, await recover(first, 60_000), terms);
      const last = await recover(continued, 120_000);

      expect(await world.revoke(first, FOLLOW)).toMatchObject({ recoveredAs: last.sessionId });
      expect(await world.outcome(last)).toBe("revoked");
    });

    test("reports no record if the chain leads to a deleted one", async (world) => {
      const first = await world.create();
      const second = await refresh(world, first, { policy: { retentionMs: 1_000 } });
      await refresh(world, second);
      await world.reapAt(2_000);

      expect(await world.revoke(first, FOLLOW)).toEqual({ kind: "no-record" });
    });

    test("idempotent retries of the creation and the revocation return their first results", async (world) => {
      const first = await world.create();
      const creation = { continues: first.sessionId, request: request("create") };
      const second = await refresh(world, first, creation);
      expect(await world.create(creation)).toMatchObject({ sessionId: second.sessionId });
      const revocation = { ...FOLLOW, request: request("revoke") };

      const result = mustBe(await world.revoke(first, revocation), "revoked");

      expect(result.recoveredAs).toBe(second.sessionId);
      expect(await world.revoke(first, revocation)).toEqual(result);
      expect(await world.tryCreate(creation)).toMatchObject({ kind: "superseded" });
    });
  });
}
