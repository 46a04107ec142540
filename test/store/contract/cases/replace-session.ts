import type { ReplaceResult } from "#server/store/commands/rotate-session.ts";
import { describe, expect } from "vitest";

import {
  type ContractCase,
  freshDigest,
  mustBe,
  PARTITION,
  type SessionCredential,
  START_MS,
  type World,
} from "../world.ts";

/** Tests replacing an anonymous session with the session that a login created. */
export function describeReplace(test: ContractCase): void {
  async function replace(
    world: World,
    credential: SessionCredential,
    successorId: string,
  ): Promise<ReplaceResult> {
    return await world.store.sessions.replace({
      sessionId: credential.sessionId,
      presentedDigest: credential.tokenDigest,
      successorId,
      eventId: "the replacement",
    });
  }

  describe("replacing an anonymous session at login", () => {
    test('replacing a session revokes it, and its token then validates as "rotated"', async (world) => {
      const anonymous = await world.create({ subject: "" });
      const successor = await world.create();
      await world.setTime(1_000);

      const { revision } = mustBe(await replace(world, anonymous, successor.sessionId), "replaced");

      const end = { reason: "replaced", initiatingEntity: "system", atMs: START_MS + 1_000 };
      expect(await world.validate(anonymous)).toMatchObject({ outcome: "rotated", end });
      expect(await world.store.sessions.read(anonymous.sessionId)).toMatchObject({
        state: "revoked",
        end,
      });
      expect(await world.events()).toMatchObject([
        {
          revision,
          eventId: "the replacement",
          kind: "revoked",
          reason: "replaced",
          target: { kind: "session", sessionId: anonymous.sessionId },
        },
      ]);
      expect(await world.outcome(successor)).toBe("valid");
    });

    test("repeating a replacement with the same successor returns the same result", async (world) => {
      const anonymous = await world.create({ subject: "" });
      const first = await replace(world, anonymous, "successor");

      expect(await replace(world, anonymous, "successor")).toEqual(first);
      expect(await world.events()).toHaveLength(1);
    });

    test("a replaced session cannot be replaced again by a different successor, S-06", async (world) => {
      const anonymous = await world.create({ subject: "" });
      await replace(world, anonymous, "successor");

      expect(await replace(world, anonymous, "another")).toMatchObject({
        kind: "refused",
        outcome: "rotated",
        end: { reason: "replaced" },
      });
      expect(await world.events()).toHaveLength(1);
    });

    test("only one of 16 concurrent replacements of a session succeeds", async (world) => {
      const anonymous = await world.create({ subject: "" });

      const results = await Promise.all(
        Array.from({ length: 16 }, (_, index) => replace(world, anonymous, `successor-${index}`)),
      );

      expect(results.filter(({ kind }) => kind === "replaced")).toHaveLength(1);
      expect(await world.events()).toHaveLength(1);
    });

    test("a replacement accepts a token in its grace period, but not a retired or unknown token", async (world) => {
      const first = await world.create({ subject: "" });
      const second = await world.rotate(first, "periodic");
      const third = await world.rotate(second, "periodic");

      expect(await replace(world, first, "successor")).toMatchObject({ outcome: "rotated" });
      expect(
        await replace(world, { ...third, tokenDigest: freshDigest() }, "successor"),
      ).toMatchObject({ outcome: "not-found" });
      expect(await world.outcome(third)).toBe("valid");
      expect(await replace(world, second, "successor")).toMatchObject({ kind: "replaced" });
    });

    test("replacing an expired session logs an event, because a cache may still hold it", async (world) => {
      const options = { subject: "", policy: { idleTimeoutMs: 1_000 } };
      const [reaped, unreaped] = [await world.create(options), await world.create(options)];
      await world.setTime(1_000);

      const first = mustBe(await replace(world, unreaped, "successor"), "replaced");
      await world.store.sessions.reap(PARTITION, 100);
      const second = mustBe(await replace(world, reaped, "another"), "replaced");

      expect(await world.events()).toMatchObject([
        { revision: first.revision, kind: "revoked", target: { sessionId: unreaped.sessionId } },
        { revision: second.revision, kind: "revoked", target: { sessionId: reaped.sessionId } },
      ]);
      expect(await world.outcome(reaped)).toBe("rotated");
    });

    test("replacing a revoked or unknown session is rejected with the matching outcome", async (world) => {
      const revoked = await world.create({ subject: "" });
      await world.revoke(revoked);

      expect(await replace(world, revoked, "successor")).toMatchObject({
        kind: "refused",
        outcome: "revoked",
        end: { reason: "admin" },
      });
      expect(await replace(world, world.createCommand(), "successor")).toMatchObject({
        outcome: "not-found",
      });
    });
  });
}
