import { describe, expect } from "vitest";

import { SEED } from "../../../kit/random/seed.ts";
import {
  cause,
  type ContractCase,
  mustBe,
  PARTITION,
  type SessionCredential,
  START_MS,
  type World,
} from "../world.ts";

/** Tests the reaper, which must delete every session record eventually but never too early. */
export function describeReap(test: ContractCase): void {
  async function reap(world: World, limit = 1_000): Promise<number> {
    return await world.store.sessions.reap(PARTITION, limit);
  }

  async function reapAt(world: World, offsetMs: number): Promise<void> {
    await world.setTime(offsetMs);
    await reap(world);
  }

  async function isGone(world: World, session: { readonly sessionId: string }): Promise<boolean> {
    return (await world.store.sessions.read(session.sessionId)) === undefined;
  }

  describe("the reaper", () => {
    test("the reaper does not process a session before its deadline", async (world) => {
      await world.create({ policy: { idleTimeoutMs: 60_000 } });

      await world.setTime(59_999);
      expect(await reap(world)).toBe(0);
      await world.setTime(60_000);
      expect(await reap(world)).toBe(1);
    });

    test("the reaper reschedules a session whose idle deadline was extended by activity", async (world) => {
      const session = await world.create({ policy: { idleTimeoutMs: 60_000 } });
      await world.setTime(59_999);
      await world.touch(session);

      await world.setTime(60_000);
      expect(await reap(world)).toBe(1);
      expect(await reap(world)).toBe(0);

      expect(await world.outcome(session)).toBe("valid");
    });

    for (const [name, policy] of [
      ["idle", { idleTimeoutMs: 60_000, retentionMs: 10_000 }],
      ["absolute", { idleTimeoutMs: 0, absoluteTimeoutMs: 60_000, retentionMs: 10_000 }],
    ] as const) {
      test(`the reaper deletes a session past its ${name} deadline only after the retention period`, async (world) => {
        const session = await world.create({ policy });

        await reapAt(world, 69_999);
        await reap(world);
        expect(await world.outcome(session)).toBe(`expired-${name}`);

        await reapAt(world, 70_000);
        expect(await isGone(world, session)).toBe(true);
      });
    }

    test("the reaper keeps an idle-expired session until its recovery window closes", async (world) => {
      const session = await world.create({
        policy: { idleTimeoutMs: 60_000, retentionMs: 10_000, recoveryWindowMs: 3_600_000 },
      });

      await reapAt(world, 3_659_999);
      expect(await world.outcome(session)).toBe("expired-idle");
      await reapAt(world, 3_660_000);
      expect(await isGone(world, session)).toBe(true);
    });

    test("one reaper call processes no more sessions than its limit", async (world) => {
      for (let count = 0; count < 7; count += 1) {
        await world.create({ subject: "", policy: { idleTimeoutMs: 1_000, retentionMs: 0 } });
      }
      await world.setTime(1_000);

      expect(await reap(world, 3)).toBe(3);
      expect(await reap(world, 3)).toBe(3);
      expect(await reap(world, 3)).toBe(1);
      expect(await reap(world, 3)).toBe(0);
    });

    test("reaping one partition does not delete sessions in another", async (world) => {
      const session = await world.create({ policy: { idleTimeoutMs: 1_000, retentionMs: 0 } });
      await world.setTime(1_000);

      await world.store.sessions.reap((PARTITION + 1) % 16, 1_000);

      expect(await isGone(world, session)).toBe(false);
    });

    test("the reaper logs no event for an expiry, because clients already know the deadline", async (world) => {
      await world.create({ policy: { idleTimeoutMs: 1_000, retentionMs: 0 } });
      await reapAt(world, 1_000);

      expect(await world.events()).toEqual([]);
    });
  });

  describe("the index of a subject's sessions", () => {
    test("a session revoked with its subject stays revoked after the subject's index is emptied", async (world) => {
      const session = await world.create({
        policy: { idleTimeoutMs: 60_000, retentionMs: 600_000 },
      });
      await world.revokeSubject();
      const login = await world.create({ policy: { idleTimeoutMs: 3_600_000 } });

      await reapAt(world, 60_000);
      await world.revoke(login);

      // The index is now empty, and the subject's cutoff was deleted with its last id.
      expect(await world.validate(session)).toMatchObject({
        outcome: "revoked",
        end: { reason: "admin", atMs: START_MS },
      });
    });

    test("a session that the reaper rescheduled can still be revoked with its subject", async (world) => {
      const session = await world.create({ policy: { idleTimeoutMs: 60_000 } });
      await world.setTime(59_999);
      await world.touch(session);
      await world.setTime(60_000);
      expect(await reap(world)).toBe(1);

      await world.revokeSubject();

      expect(await world.outcome(session)).toBe("revoked");
    });

    test("a subject revocation stays in force after the session that it exempted is revoked", async (world) => {
      const covered = await world.create();
      const exempted = await world.create();
      await world.revokeSubject({ exceptSessionId: exempted.sessionId });

      await world.revoke(exempted);

      expect(await world.outcome(covered)).toBe("revoked");
    });

    test("a subject revocation stays in force after a later session is created and revoked", async (world) => {
      const [first, second] = [await world.create(), await world.create()];
      await world.revokeSubject();
      const login = await world.create();
      await world.revoke(login);

      expect(await world.outcome(first)).toBe("revoked");
      expect(await world.outcome(second)).toBe("revoked");
    });

    test("revoked sessions stay revoked after later creations prune them from the subject's index", async (world) => {
      const sessions = [await world.create(), await world.create(), await world.create()];
      await world.revokeSubject();
      const login = await world.create();
      await world.revoke(login);
      const another = await world.create();
      await world.revokeSubject();
      const last = await world.create();

      for (const session of [...sessions, another]) {
        expect(await world.validate(session)).toMatchObject({
          outcome: "revoked",
          end: { reason: "admin" },
        });
      }
      expect(await world.outcome(last)).toBe("valid");
    });

    for (const [how, prune] of [
      ["a creation", async (world: World) => await world.create()],
      ["the reaper", async (world: World) => await reap(world)],
    ] as const) {
      test(`once ${how} records a session's expiry, revoking its subject does not change the outcome`, async (world) => {
        const policy = { retentionMs: 600_000 };
        const idle = await world.create({ policy: { ...policy, idleTimeoutMs: 60_000 } });
        const absolute = await world.create({ policy: { ...policy, absoluteTimeoutMs: 60_000 } });
        await world.setTime(60_000);
        await prune(world);
        const ends = [await world.validate(idle), await world.validate(absolute)];
        expect(ends).toMatchObject([
          { outcome: "expired-idle", end: { reason: "unspecified", atMs: START_MS + 60_000 } },
          {
            outcome: "expired-absolute",
            end: { reason: "unspecified", atMs: START_MS + 60_000 },
          },
        ]);

        // The cutoff is stored only while this other session is in the index.
        const other = await world.create();
        const { revision } = mustBe(await world.revokeSubject(), "revoked");
        const during = [await world.validate(idle), await world.validate(absolute)];
        await reap(world);
        await world.create();
        await world.revoke(other);
        const after = [await world.validate(idle), await world.validate(absolute)];

        expect([...during, ...after].map(({ outcome, end }) => ({ outcome, end }))).toEqual(
          [...ends, ...ends].map(({ outcome, end }) => ({ outcome, end })),
        );
        expect(during[0]?.asOf).toEqual(revision);
        for (const session of [idle, absolute]) {
          expect(await world.state(session)).toBe("expired");
        }
      });

      test(`after ${how} records a session's expiry, the session can still be revoked by id`, async (world) => {
        const session = await world.create({
          policy: { idleTimeoutMs: 60_000, retentionMs: 600_000 },
        });
        await world.setTime(60_000);
        await prune(world);

        expect((await world.revoke(session)).kind).toBe("revoked");

        expect(await world.validate(session)).toMatchObject({
          outcome: "revoked",
          end: { reason: "admin", atMs: START_MS + 60_000 },
        });
        expect((await world.revoke(session)).kind).toBe("already-revoked");
      });

      test(`after ${how} records a session's expiry, the session is deleted when its retention ends`, async (world) => {
        const session = await world.create({
          policy: { idleTimeoutMs: 60_000, retentionMs: 10_000 },
        });
        await world.setTime(60_000);
        await prune(world);

        await reapAt(world, 69_999);
        expect(await world.outcome(session)).toBe("expired-idle");
        await reapAt(world, 70_000);
        expect(await isGone(world, session)).toBe(true);
      });
    }

    test("after random operations, the subject's index still holds every session not recorded as ended", async (world) => {
      const sessions = await runRandomOperations(world, 600);

      // The device revocation reaches every session in the index. The subject cutoff then covers
      // any other session without a recorded end, so a session with the cutoff's reason was missing
      // from the index.
      await world.store.sessions.revokeDevice(world.deviceCommand({ cause: cause("user-logout") }));
      const probe = await world.create({ policy: { maxSessionsPerSubject: 0 } });
      await world.revokeSubject({ cause: cause("security-policy") });

      expect(await world.outcome(probe)).toBe("revoked");
      const reasons = await Promise.all(
        sessions.map(async (session) => (await world.store.sessions.read(session.sessionId))?.end),
      );
      expect(reasons.filter((end) => end?.reason === "security-policy")).toEqual([]);
      expect(new Set(reasons.map((end) => end?.reason))).toEqual(
        new Set([undefined, "unspecified", "user-logout", "admin", "limit-exceeded"]),
      );
    });

    test("a recoverable session can still be revoked with its subject after another login", async (world) => {
      const policy = { idleTimeoutMs: 1_000, recoveryWindowMs: 3_600_000 };
      const idle = await world.create({ policy });
      await world.setTime(1_000);
      await world.revoke(await world.create({ policy }));

      await world.revokeSubject();

      expect(await world.outcome(idle)).toBe("revoked");
    });

    test("a recoverable session can still be revoked with its subject after the reaper has run", async (world) => {
      const policy = { idleTimeoutMs: 1_000, recoveryWindowMs: 3_600_000 };
      const idle = await world.create({ policy });
      await world.setTime(1_000);
      expect(await reap(world)).toBe(1);

      await world.revokeSubject();

      expect(await world.outcome(idle)).toBe("revoked");
    });

    test("a tenant revocation stays in force until the session's absolute deadline", async (world) => {
      const session = await world.create({
        policy: { idleTimeoutMs: 0, absoluteTimeoutMs: 3_600_000 },
      });
      await world.setTime(1);
      await world.revokeTenant();
      await reapAt(world, 3_599_999);

      expect(await world.outcome(session)).toBe("revoked");
    });
  });
}

/**
 * Randomly creates, uses, expires, revokes and reaps one subject's sessions, using the test seed.
 * Returns every session that it created.
 */
async function runRandomOperations(
  world: World,
  steps: number,
): Promise<readonly SessionCredential[]> {
  // The reaper deletes this record with any seed. The others may all outlast the run.
  const brief = await world.create({ policy: { absoluteTimeoutMs: 1, retentionMs: 1 } });
  const sessions: SessionCredential[] = [brief];
  let offsetMs = 0;
  let state = SEED;
  function below(max: number): number {
    state = (Math.imul(state, 1_103_515_245) + 12_345) & 0x7fff_ffff;
    return (state >>> 8) % max;
  }
  for (let step = 0; step < steps; step += 1) {
    const session =
      sessions[sessions.length - 1 - below(Math.max(1, Math.min(sessions.length, 8)))];
    const kind = below(10);
    if (kind < 4 || session === undefined) {
      const policy = {
        idleTimeoutMs: [2_000, 20_000, 0][below(3)] ?? 0,
        absoluteTimeoutMs: [5_000, 600_000][below(2)] ?? 0,
        recoveryWindowMs: [0, 15_000][below(2)] ?? 0,
        maxSessionsPerSubject: [0, 3][below(2)] ?? 0,
        retentionMs: 600_000,
      };
      sessions.push(await world.create({ policy }));
    } else if (kind < 7) {
      offsetMs += below(4_000);
      await world.setTime(offsetMs);
    } else if (kind === 7) {
      await world.touch(session);
    } else if (kind === 8) {
      await world.store.sessions.reap(PARTITION, 1 + below(20));
    } else {
      await (below(3) === 0 ? world.revokeSubject() : world.revoke(session));
    }
  }
  // With any seed, a session is left for the device revocation.
  sessions.push(await world.create({ policy: { maxSessionsPerSubject: 0 } }));
  return sessions;
}
