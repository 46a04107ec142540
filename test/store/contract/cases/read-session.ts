import { describe, expect } from "vitest";

import { type ContractCase, freshDigest, START_MS, TENANT } from "../world.ts";

export function describeRead(test: ContractCase): void {
  describe("reading a session", () => {
    test("reading an unknown session id returns nothing", async (world) => {
      expect(await world.store.sessions.read(world.createCommand().sessionId)).toBeUndefined();
    });

    test("a read conditional on a recovery token succeeds only for the matching token and tenant", async (world) => {
      const recoveryDigest = freshDigest();
      const { sessionId } = await world.create({ recoveryDigest });
      const other = await world.create();

      const preconditions = [
        { recoveryDigest },
        { recoveryDigest, tenantIds: [TENANT] },
        { recoveryDigest, tenantIds: ["globex"] },
        { recoveryDigest: freshDigest() },
      ].map((precondition) => world.store.sessions.read(sessionId, precondition));

      expect((await Promise.all(preconditions)).map((record) => record !== undefined)).toEqual([
        true,
        true,
        false,
        false,
      ]);
      expect(await world.store.sessions.read(other.sessionId, { recoveryDigest })).toBeUndefined();
    });

    test("reading a session does not record activity", async (world) => {
      const session = await world.create();
      await world.setTime(120_000);

      const record = await world.store.sessions.read(session.sessionId);

      expect(record).toMatchObject({ lastSeenAtMs: START_MS, nowMs: START_MS + 120_000 });
      expect((await world.validate(session)).record?.lastSeenAtMs).toBe(START_MS);
    });

    test("reading a session that was revoked with its subject returns that revocation's reason and time", async (world) => {
      const session = await world.create();
      await world.setTime(1_000);
      await world.revokeSubject();
      await world.setTime(2_000);

      expect(await world.store.sessions.read(session.sessionId)).toMatchObject({
        state: "revoked",
        end: {
          reason: "admin",
          initiatingEntity: "admin",
          reasonUser: "Signed out by support",
          atMs: START_MS + 1_000,
        },
      });
    });
  });
}
