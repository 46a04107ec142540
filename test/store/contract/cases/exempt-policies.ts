import { LIMIT_ACTIONS, type SessionPolicy } from "#server/session/policy.ts";
import { EXEMPT_MAX } from "#server/session/rules/session-limit.ts";
import { encodeSessionData } from "#server/store/codec/session-codec.ts";
import { Session } from "@coatcheck/proto";
import { describe, expect } from "vitest";

import { type ContractCase, mustBe, sessionIds, type World } from "../world.ts";

const EXEMPT = "unlimited";

/** The bytes with which a session's data names the exempt policy. A user can choose them as a name. */
const DECOY = `b\t${EXEMPT}`;

/** Tests a subject's limit beside sessions of a policy that the limit does not count. */
export function describeExemptPolicies(test: ContractCase): void {
  describe("a session limit beside sessions of an exempt policy", () => {
    // The counts are within the prescreen, within one survey, and beyond it.
    for (const count of [1, 6, 70]) {
      for (const limitAction of LIMIT_ACTIONS) {
        test(`${limitAction} counts and evicts only its own sessions, among ${count} others`, async (world) => {
          const others = await createOthers(world, count);
          const own = [];
          for (let number = 1; number <= 3; number += 1) {
            await world.setTime(number * 1_000);
            const created = mustBe(await logIn(world, { limitAction }), "created");
            expect(created).toMatchObject({ evicted: [], surplus: 0 });
            own.push(created.sessionId);
          }

          expect(await logIn(world, { limitAction })).toMatchObject(
            limitAction === "deny"
              ? { kind: "limit-reached", liveSessions: 3 }
              : { evicted: limitAction === "evict-all" ? own : own.slice(0, 1), surplus: 0 },
          );
          expect(await revokedAmong(world, others)).toEqual([]);
        });
      }
    }

    test("applies although one step cannot read all sessions, because they are large", async (world) => {
      const { data, policyName } = namedAfter(EXEMPT, "x".repeat(60_000));
      const large = { policy: { maxSessionsPerSubject: 0 }, data, policyName };
      const others = sessionIds(
        await Promise.all(Array.from({ length: 40 }, () => world.create(large))),
      );
      await world.setTime(1_000);
      const limit = { maxSessionsPerSubject: 35, limitAction: "deny" } as const;
      for (let count = 0; count < 35; count += 1) mustBe(await logIn(world, limit), "created");

      expect(await logIn(world, limit)).toMatchObject({ kind: "limit-reached", liveSessions: 35 });
      expect(await revokedAmong(world, others)).toEqual([]);
    });

    for (const [limitAction, max, left] of [
      ["evict-oldest", 3, 3],
      ["evict-all", 25, 1],
    ] as const) {
      test(`${limitAction} enforces a lowered limit behind many others`, async (world) => {
        const others = await createOthers(world, 40);
        await world.setTime(1_000);
        await Promise.all(
          Array.from({ length: 70 }, () => logIn(world, { maxSessionsPerSubject: 0 })),
        );

        mustBe(await logIn(world, { limitAction, maxSessionsPerSubject: max }), "created");

        expect(await world.events()).toHaveLength(71 - left);
        expect(await revokedAmong(world, others)).toEqual([]);
      });
    }

    test("concurrent logins behind many others leave exactly the limit", async (world) => {
      const others = await createOthers(world, 70);
      await world.setTime(1_000);

      await Promise.all(Array.from({ length: 10 }, () => logIn(world)));

      expect(await world.events()).toHaveLength(7);
      expect(await revokedAmong(world, others)).toEqual([]);
    });

    test("a login takes few steps and enforces its limit, behind more others than it scans", async (world) => {
      const others = await createOthers(world, 2 * EXEMPT_MAX);
      await world.setTime(1_000);
      const first = mustBe(await logIn(world), "created");
      await world.setTime(2_000);
      let steps = 1;

      const second = await world.store.sessions.create(
        loginCommand(world, { maxSessionsPerSubject: 1 }),
        () => (steps += 1) > 0,
      );

      expect(second).toMatchObject({ evicted: [first.sessionId] });
      expect(steps).toBeLessThanOrEqual(10);
      expect(await revokedAmong(world, others)).toEqual([]);
    });

    test("a device limit counts exempt sessions, and then the subject keeps its limit", async (world) => {
      await createOthers(world, 20);
      await world.setTime(1_000);
      const onDevice = await createOthers(world, 10, "phone");
      const own = await Promise.all(
        Array.from({ length: 8 }, () => logIn(world, { maxSessionsPerSubject: 0 })),
      );
      const policy = { maxSessionsPerDevice: 10, deviceLimitAction: "evict-all" } as const;

      await world.store.sessions.create({
        ...loginCommand(world, policy),
        device: deviceOf("phone"),
      });

      const ownIds = sessionIds(own.map((result) => mustBe(result, "created")));
      expect(await revokedAmong(world, onDevice)).toHaveLength(10);
      expect(await revokedAmong(world, ownIds)).toHaveLength(6);
      expect(await world.events()).toHaveLength(16);
    });
  });
}

function namedAfter(policy: string, cart = ""): { policyName: string; data: Buffer } {
  const authenticatedAt = { seconds: 1_700_000_000n, nanos: 0 };
  const subject = DECOY.repeat(20);
  const session = Session.create({
    subject,
    authenticatedAt,
    policy,
    clientId: DECOY,
    attributes: new Map([["cart", cart]]),
  });
  return { policyName: policy, data: encodeSessionData(session) };
}

function deviceOf(id: string) {
  return { id, ipAddress: "", userAgent: "" };
}

async function createOthers(world: World, count: number, device = "laptop"): Promise<string[]> {
  const policy = { maxSessionsPerSubject: 0 };
  const session = { policy, ...namedAfter(EXEMPT), device: deviceOf(device) };
  return sessionIds(await Promise.all(Array.from({ length: count }, () => world.create(session))));
}

function loginCommand(world: World, policy: Partial<SessionPolicy>) {
  return world.createCommand({ policy, ...namedAfter("web"), exemptPolicies: ["other", EXEMPT] });
}

async function logIn(world: World, policy: Partial<SessionPolicy> = {}) {
  return await world.store.sessions.create(loginCommand(world, policy));
}

async function revokedAmong(world: World, ids: readonly string[]): Promise<string[]> {
  return (await world.events()).flatMap(({ target }) =>
    target.kind === "session" && ids.includes(target.sessionId) ? [target.sessionId] : [],
  );
}
