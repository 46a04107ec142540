import { describe, expect } from "vitest";

import { type ContractCase, START_MS } from "../world.ts";

const BYTES = {
  // The first two bytes are the prefix of encrypted session data.
  data: Buffer.from([0xc2, 0x3e, 0, 255]),
  history: [{ version: 1, updatedAtMs: START_MS, data: Buffer.from([0, 10, 255]) }],
};

/** Tests rewriting a session's stored bytes, which re-encryption uses. */
export function describeRewrite(test: ContractCase): void {
  describe("rewriting stored session data", () => {
    test("a rewrite replaces only the session data and its history, even for a revoked session", async (world) => {
      const { sessions } = world.store;
      const session = await world.create();
      const { sessionId } = session;
      await world.update(session, { historyVersions: 1 });
      await world.revoke(session);
      await world.setTime(1_000);
      const [before, events] = [await sessions.read(sessionId), await world.events()];

      expect(await sessions.rewrite({ sessionId, expectedVersion: 2, ...BYTES })).toBe("rewritten");

      expect(await sessions.read(sessionId, undefined, { history: true })).toEqual({
        ...before,
        ...BYTES,
      });
      expect(await world.events()).toEqual(events);
    });

    test("a rewrite replaces private attributes only if it has some", async (world) => {
      const { sessions } = world.store;
      const { sessionId } = await world.create({ privateData: Buffer.from("first") });
      const stored = [];

      for (const privateData of [undefined, Buffer.from("second")]) {
        await sessions.rewrite({
          sessionId,
          expectedVersion: 1,
          ...BYTES,
          privateData,
        });
        const read = await sessions.read(sessionId, undefined, { privateData: true });
        stored.push(read?.privateData?.toString());
      }

      expect(stored).toEqual(["first", "second"]);
    });

    test("a rewrite neither overwrites a newer version nor creates a missing session", async (world) => {
      const { sessions } = world.store;
      const session = await world.create();
      await world.update(session);

      for (const { sessionId } of [session, world.createCommand()]) {
        const before = await sessions.read(sessionId);
        expect(await sessions.rewrite({ sessionId, expectedVersion: 1, ...BYTES })).toBe(
          "overtaken",
        );
        expect(await sessions.read(sessionId)).toEqual(before);
      }
    });
  });
}
