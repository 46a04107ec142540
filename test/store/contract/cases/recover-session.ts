import type { CreateCommand, CreateResult } from "#server/store/commands/create-session.ts";
import { describe, expect } from "vitest";

import {
  type ContractCase,
  freshDigest,
  mustBe,
  PARTITION,
  reapAll,
  request,
  type SessionCredential,
  START_MS,
  SUBJECT,
  TENANT,
  type World,
} from "../world.ts";

const IDLE_MS = 60_000;
const WINDOW_MS = 3_600_000;
const ABSOLUTE_MS = 12 * 3_600_000;
const POLICY = {
  idleTimeoutMs: IDLE_MS,
  absoluteTimeoutMs: ABSOLUTE_MS,
  recoveryWindowMs: WINDOW_MS,
  retentionMs: 10_000,
};

/** A session with the digest of its recovery token. */
interface Recoverable extends SessionCredential {
  readonly recoveryDigest: string;
}

type Overrides = Parameters<World["tryCreate"]>[0];
type Created = Extract<CreateResult, { kind: "created" }>;

/** Tests recovery, which creates a new session to continue one that expired through inactivity. */
export function describeRecover(test: ContractCase): void {
  async function create(
    world: World,
    { policy, ...overrides }: NonNullable<Overrides> = {},
  ): Promise<Created & Recoverable> {
    const recoveryDigest = freshDigest();
    const options = { ...overrides, policy: { ...POLICY, ...policy }, recoveryDigest };
    return { ...(await world.create(options)), recoveryDigest };
  }

  /** Creates a session and advances the clock to its idle deadline. */
  async function createIdle(world: World, overrides?: Overrides): Promise<Created & Recoverable> {
    const session = await create(world, overrides);
    await world.setTime(IDLE_MS);
    return session;
  }

  async function tryRecover(
    world: World,
    { sessionId, recoveryDigest }: Recoverable,
    { policy, ...overrides }: NonNullable<Overrides> = {},
  ): Promise<CreateResult> {
    return await world.tryCreate({
      recovers: { sessionId, recoveryDigest },
      recoveryDigest: freshDigest(),
      ...overrides,
      policy: { ...POLICY, ...policy },
    });
  }

  async function recover(
    world: World,
    former: Recoverable,
    overrides: Partial<Omit<CreateCommand, "policy">> = {},
  ): Promise<Created & Recoverable> {
    const recoveryDigest = freshDigest();
    const result = await tryRecover(world, former, { ...overrides, recoveryDigest });
    return { ...mustBe(result, "created"), recoveryDigest };
  }

  describe("recovering an idle-expired session", () => {
    test("a session recovered under a client id that was revoked earlier is returned as revoked", async (world) => {
      const former = await create(world);
      await world.revokeTenant({ clientId: "app" });
      await world.setTime(IDLE_MS);

      expect((await recover(world, former, { clientId: "app" })).record.state).toBe("revoked");
    });

    test('a recovery creates a new session and revokes the old one as "replaced" with one event', async (world) => {
      const former = await createIdle(world);

      const recovered = await recover(world, former, { eventId: "a-recovery" });

      const end = { reason: "replaced", initiatingEntity: "system", atMs: START_MS + IDLE_MS };
      expect(recovered.sessionId).not.toBe(former.sessionId);
      expect(await world.outcome(recovered)).toBe("valid");
      expect(await world.validate(former)).toMatchObject({ outcome: "rotated", end });
      expect(recovered.record.issued).toEqual(former.record.issued);
      expect(await world.events()).toMatchObject([
        {
          revision: recovered.revision,
          eventId: "a-recovery.0",
          kind: "revoked",
          reason: "replaced",
          target: { kind: "session", sessionId: former.sessionId },
        },
      ]);
    });

    test("a recovered session keeps the original creation time, authentication time and absolute deadline", async (world) => {
      const checked = { aal: 1, amr: ["pwd"], authenticationAgeMs: 5_000 };
      const former = await createIdle(world, { authentication: checked });

      const recovered = await recover(world, former, {
        authentication: { ...checked, authenticationAgeMs: 0 },
      });

      expect(recovered.record).toMatchObject({
        state: "active",
        createdAtMs: START_MS,
        lastSeenAtMs: START_MS + IDLE_MS,
        absoluteDeadlineMs: START_MS + ABSOLUTE_MS,
        version: 1,
      });
      expect((await world.validate(recovered)).authenticatedAtMs).toBe(START_MS - 5_000);
    });

    test("a recovered session adopts the policy's absolute timeout if that has since been shortened", async (world) => {
      const former = await createIdle(world);

      const policy = { absoluteTimeoutMs: 120_000 };
      const recovered = mustBe(await tryRecover(world, former, { policy }), "created");

      expect(recovered.record.absoluteDeadlineMs).toBe(START_MS + IDLE_MS + 120_000);
    });

    for (const [offsetMs, kind] of [
      [IDLE_MS - 1, "unrecoverable"],
      [IDLE_MS, "created"],
      [IDLE_MS + WINDOW_MS - 1, "created"],
      [IDLE_MS + WINDOW_MS, "unrecoverable"],
    ] as const) {
      test(`a recovery ${offsetMs - IDLE_MS} ms after the idle deadline, with a one-hour window, returns "${kind}"`, async (world) => {
        const former = await create(world);
        await world.setTime(offsetMs);

        const result = await tryRecover(world, former);

        expect(result.kind).toBe(kind);
        if (result.kind === "unrecoverable") {
          expect(result.outcome).toBe(offsetMs < IDLE_MS ? "valid" : "expired-idle");
        }
      });
    }

    test("a recovery is rejected after the absolute deadline, even if the session went idle first", async (world) => {
      const former = await create(world, { policy: { absoluteTimeoutMs: 2 * IDLE_MS } });
      await world.setTime(2 * IDLE_MS);

      expect(await tryRecover(world, former)).toMatchObject({ outcome: "expired-absolute" });
    });

    test("a recovery is rejected if the session was created without a recovery window", async (world) => {
      const former = await createIdle(world, { policy: { recoveryWindowMs: 0 } });

      expect(await tryRecover(world, former)).toMatchObject({
        kind: "unrecoverable",
        outcome: "expired-idle",
        end: { atMs: START_MS + IDLE_MS },
      });
    });

    for (const [name, revoke] of [
      [
        "the original session",
        async (world: World, credential: SessionCredential) => await world.revoke(credential),
      ],
      ["the session's subject", async (world: World) => await world.revokeSubject()],
      [
        "the session's device",
        async (world: World) => await world.store.sessions.revokeDevice(world.deviceCommand()),
      ],
      ["the session's tenant", async (world: World) => await world.revokeTenant()],
      [
        "the session's client id",
        async (world: World) => await world.revokeTenant({ clientId: "web" }),
      ],
      [
        "every session older than a given time",
        async (world: World) => await world.revokeTenant({ createdBeforeMs: START_MS + 1 }),
      ],
      ["every session", async (world: World) => await world.revokeScope({ kind: "all" })],
    ] as const) {
      for (const [when, atMs] of [
        ["before", IDLE_MS - 1],
        ["after", IDLE_MS + 1],
      ] as const) {
        test(`a recovery is rejected if ${name} was revoked ${when} the idle deadline`, async (world) => {
          const former = await create(world);
          await world.setTime(atMs);
          await revoke(world, former);
          await world.setTime(IDLE_MS + 2);

          expect(await tryRecover(world, former)).toMatchObject({
            kind: "unrecoverable",
            outcome: "revoked",
            end: { reason: "admin" },
          });
        });
      }

      test(`revoking ${name} after a recovery also revokes the recovered session`, async (world) => {
        const former = await createIdle(world);
        const recovered = await recover(world, former);

        await revoke(world, former);

        expect(await world.outcome(recovered)).toBe("revoked");
      });
    }

    test('only one of 16 concurrent recoveries succeeds, and the others return "rotated"', async (world) => {
      const former = await createIdle(world);

      const results = await Promise.all(
        Array.from({ length: 16 }, () => tryRecover(world, former)),
      );

      const refused = results.filter(({ kind }) => kind !== "created");
      expect(refused).toHaveLength(15);
      for (const result of refused) {
        expect(result).toMatchObject({ kind: "unrecoverable", outcome: "rotated" });
      }
      expect(await world.events()).toHaveLength(1);
    });

    test("a retried recovery returns the same result until the recovered session is revoked", async (world) => {
      const former = await createIdle(world);
      const first = await recover(world, former, { request: request("a") });

      const retries = await Promise.all(
        Array.from({ length: 16 }, () => recover(world, former, { request: request("a") })),
      );

      for (const { sessionId, nonce, tokenDigest, revision, repeated } of retries) {
        expect({ sessionId, nonce, tokenDigest, revision, repeated }).toEqual({
          sessionId: first.sessionId,
          nonce: first.nonce,
          tokenDigest: first.tokenDigest,
          revision: first.revision,
          repeated: true,
        });
      }
      await world.revoke(first);
      expect(await tryRecover(world, former, { request: request("a") })).toEqual({
        kind: "superseded",
        sessionId: first.sessionId,
      });
      expect(await tryRecover(world, former, { request: request("b") })).toMatchObject({
        outcome: "rotated",
      });
    });

    for (const [name, lateMs, outcome] of [
      ["less than 30 s", 29_999, "rotated"],
      ["30 s", 30_000, "revoked"],
    ] as const) {
      test(`reusing a recovery token ${name} after its first use returns "${outcome}"`, async (world) => {
        const former = await createIdle(world);
        const second = await recover(world, former);
        await world.setTime(2 * IDLE_MS);
        const third = await recover(world, second);
        await world.setTime(2 * IDLE_MS + lateMs);

        const refusal = mustBe(await tryRecover(world, second), "unrecoverable");

        const isReuse = outcome === "revoked";
        const reason = isReuse ? "token-reuse" : "replaced";
        expect(refusal).toMatchObject({ outcome, end: { reason } });
        expect(refusal.revision).toEqual(isReuse ? await world.head() : undefined);
        expect(await world.outcome(third)).toBe(isReuse ? "revoked" : "valid");
        expect(await world.events()).toHaveLength(isReuse ? 3 : 2);
        // A second attempt revokes nothing more.
        await tryRecover(world, second);
        expect(await world.events()).toHaveLength(isReuse ? 3 : 2);
      });
    }

    test('a recovery with the wrong token, session id, tenant or subject returns "not-found"', async (world) => {
      const former = await createIdle(world);

      const refusals = [
        await tryRecover(world, { ...former, recoveryDigest: freshDigest() }),
        await tryRecover(world, { ...former, recoveryDigest: former.tokenDigest }),
        await tryRecover(world, { ...former, sessionId: world.createCommand().sessionId }),
        await tryRecover(world, former, { tenantId: "globex" }),
        await tryRecover(world, former, { subject: "bob" }),
        await tryRecover(world, former, { subject: "" }),
      ];

      for (const refusal of refusals) {
        expect(refusal).toEqual({
          kind: "unrecoverable",
          outcome: "not-found",
          end: undefined,
          revision: undefined,
        });
      }
      expect(await world.events()).toEqual([]);
      expect((await recover(world, former)).kind).toBe("created");
    });

    test("an anonymous session can be recovered, and revoking its old id revokes the new session", async (world) => {
      const former = await createIdle(world, { subject: "" });

      const recovered = await recover(world, former, { subject: "" });
      await world.revoke(former);

      expect(await world.outcome(recovered)).toBe("revoked");
    });

    test("only the recovery token from the latest rotation is accepted", async (world) => {
      const former = await create(world);
      const recoveryDigest = freshDigest();
      await world.rotate(former, "periodic", { recoveryDigest });
      await world.setTime(IDLE_MS);

      expect(await tryRecover(world, former)).toMatchObject({ outcome: "not-found" });
      expect((await recover(world, { ...former, recoveryDigest })).kind).toBe("created");
    });

    test("a recovery writes audit entries for both the new session and the replaced one", async (world) => {
      const former = await createIdle(world);
      const audit = { method: "coatcheck.v1.SessionService/RecoverSession", caller: "orders" };

      const recovered = await recover(world, former, { audit, eventId: "a-recovery" });

      const read = { partition: PARTITION, stream: "audit", before: undefined, limit: 10 } as const;
      const commonFields = { ...audit, tenantId: TENANT, subject: SUBJECT };
      expect((await world.store.audit.read(read)).entries).toMatchObject([
        { ...commonFields, eventId: "a-recovery", sessionId: recovered.sessionId },
        {
          ...commonFields,
          eventId: "a-recovery.0",
          sessionId: former.sessionId,
          reason: "replaced",
        },
      ]);
    });
  });

  describe("a recovered session", () => {
    test("after three recoveries, revoking any id in the chain revokes and reports the newest session", async (world) => {
      for (const chainIndex of [0, 1, 2, 3]) {
        const chain = [await create(world)];
        const startMs = chainIndex * 10 * IDLE_MS;
        for (const turn of [1, 2, 3]) {
          await world.setTime(startMs + turn * IDLE_MS);
          chain.push(await recover(world, chain.at(-1) ?? expect.fail()));
        }
        const [newest, session] = [chain[3], chain[chainIndex]];
        if (newest === undefined || session === undefined) throw new Error("nothing was created");

        const revoked = mustBe(await world.revoke(session), "revoked");

        expect(revoked.recoveredAs).toBe(chainIndex === 3 ? undefined : newest.sessionId);
        expect((await world.validate(newest)).end?.reason).toBe("admin");
        expect((await world.events()).at(-1)).toMatchObject({
          revision: revoked.revision,
          target: { kind: "session", sessionId: newest.sessionId },
        });
        expect(await world.revoke(session)).toMatchObject({
          kind: "already-revoked",
          revision: revoked.revision,
        });
        await world.setTime(startMs + 10 * IDLE_MS);
      }
    });

    test("logging out with a pre-recovery token revokes the recovered session, idempotently", async (world) => {
      const former = await createIdle(world);
      const recovered = await recover(world, former);
      const logout = { presentedDigest: former.tokenDigest, request: request("logout") };

      const revoked = await world.revoke(former, logout);

      expect(revoked).toMatchObject({ kind: "revoked", recoveredAs: recovered.sessionId });
      expect(await world.revoke(former, logout)).toEqual(revoked);
      expect(await world.outcome(recovered)).toBe("revoked");
      expect(await world.revoke(former, { presentedDigest: freshDigest() })).toEqual({
        kind: "not-found",
      });
    });

    test("the records of replaced sessions are kept while the recovered session exists, then deleted", async (world) => {
      const first = await createIdle(world);
      const second = await recover(world, first);
      await world.setTime(2 * IDLE_MS);
      const third = await recover(world, second);
      for (const turn of [2.5, 3, 3.5, 4]) {
        await world.setTime(turn * IDLE_MS);
        await reapAll(world);
        await world.touch(third);
      }

      const { recoveredAs } = mustBe(await world.revoke(first), "revoked");

      expect(recoveredAs).toBe(third.sessionId);
      await world.setTime(4 * IDLE_MS + POLICY.retentionMs - 1);
      await reapAll(world);
      expect(await world.state(first)).toBe("revoked");
      // The reaper next checks the replaced sessions at the newest session's former idle deadline.
      await world.setTime(5 * IDLE_MS);
      await reapAll(world);
      expect(await Promise.all([first, second, third].map((each) => world.state(each)))).toEqual([
        "gone",
        "gone",
        "gone",
      ]);
    });

    test("a session recovered during a multi-batch device revocation is still revoked", async (world) => {
      const device = { id: "phone", ipAddress: "", userAgent: "" };
      const unlimited = { maxSessionsPerSubject: 0 };
      const former = await createIdle(world, { device, policy: unlimited });
      // These creations move the recoverable session to the end of the index, beyond the first
      // batch.
      for (let count = 0; count < 120; count += 1) {
        await create(world, { policy: { maxSessionsPerSubject: 500 } });
      }
      const first = mustBe(
        await world.store.sessions.revokeDevice(world.deviceCommand({ deviceId: "phone" })),
        "progress",
      );
      const recovered = mustBe(
        await tryRecover(world, former, { device, policy: unlimited }),
        "created",
      );

      const { progress } = first;
      const last = await world.store.sessions.revokeDevice(
        world.deviceCommand({ deviceId: "phone", progress }),
      );

      expect([first.finished, mustBe(last, "progress").finished]).toEqual([false, true]);
      expect(await world.outcome(recovered)).toBe("revoked");
    });

    test("a repeatedly recovered session counts once towards the tenant cap and the revoked count", async (world) => {
      const policy = { maxSessionsPerSubject: 1 };
      let session = await create(world, { policy });
      for (const turn of [1, 2, 3]) {
        await world.setTime(turn * IDLE_MS);
        // A tenant cap of 16 allows one session per partition.
        session = await recover(world, session, { tenantSessionsMax: 16 });
      }

      expect(mustBe(await world.revokeSubject(), "revoked").countEstimate).toBe(1);
      const scope = { kind: "subject", tenantId: TENANT, subject: SUBJECT } as const;
      expect(
        await world.revokeScope({ ...scope, exceptSessionId: undefined, ifAny: true }),
      ).toEqual({
        kind: "no-sessions",
      });
      expect((await world.tryCreate({ tenantSessionsMax: 16 })).kind).toBe("created");
    });

    test("a recovery is subject to the session limit, so it is denied or evicts another session", async (world) => {
      const former = await createIdle(world);
      const later = await create(world, { policy: { maxSessionsPerSubject: 1 } });

      const denied = { maxSessionsPerSubject: 1, limitAction: "deny" } as const;
      expect(await tryRecover(world, former, { policy: denied })).toMatchObject({
        kind: "limit-reached",
        liveSessions: 1,
      });
      const recovered = mustBe(
        await tryRecover(world, former, { policy: { maxSessionsPerSubject: 1 } }),
        "created",
      );

      expect(recovered.evicted).toEqual([later.sessionId]);
      expect(await world.outcome(recovered)).toBe("valid");
    });
  });
}
