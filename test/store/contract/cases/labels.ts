import type { ListCursor } from "#server/store/commands/read-sessions.ts";
import { describe, expect } from "vitest";

import { type ContractCase, freshDigest, PARTITION, type World } from "../world.ts";

const labelDigest = "label";
const BRIEF = { idleTimeoutMs: 1_000, recoveryWindowMs: 0, retentionMs: 10_000 };

/** Returns the state of each session with the label, by id. */
async function labeled(world: World): Promise<Record<string, string>> {
  const states: Record<string, string> = {};
  let after: ListCursor | undefined;
  do {
    const query = { partition: PARTITION, labelDigest, limit: 2, after };
    const page = await world.store.sessions.listLabeled(query);
    for (const { sessionId, state } of page.records) states[sessionId] = state;
    after = page.next;
  } while (after !== undefined);
  return states;
}

export function describeLabels(test: ContractCase): void {
  describe("labels", () => {
    test("a label lists its live and ended sessions, and no others", async (world) => {
      const expired = await world.create({ labelDigest, policy: BRIEF });
      const revoked = await world.create({ labelDigest });
      const live = await world.create({ labelDigest, subject: "" });
      await world.create({ labelDigest: "other", subject: "" });
      await world.create({ subject: "" });
      await world.revoke(revoked);
      await world.reapAt(1_000);

      expect(await labeled(world)).toEqual({
        [expired.sessionId]: "expired",
        [revoked.sessionId]: "revoked",
        [live.sessionId]: "active",
      });
    });

    test("reaping and erasure remove a label's entry with the record", async (world) => {
      await world.create({ labelDigest, policy: BRIEF });
      const erased = await world.create({ labelDigest });
      await world.revoke(erased);
      await world.setTime(1);
      const { sessionId } = await world.create({ labelDigest });

      await world.store.sessions.erase(erased.sessionId);
      await world.reapAt(11_000);

      // An entry without a record would fill this page of one.
      const query = { partition: PARTITION, labelDigest, limit: 1, after: undefined };
      expect(await world.store.sessions.listLabeled(query)).toMatchObject({
        records: [{ sessionId }],
        next: undefined,
      });
    });

    test("a recovered session has the label, and is the latest of the old id", async (world) => {
      const recoveryDigest = freshDigest();
      const policy = { ...BRIEF, recoveryWindowMs: 60_000 };
      const { sessionId } = await world.create({ labelDigest, policy, recoveryDigest });
      await world.setTime(1_000);

      const recovered = await world.create({ policy, recovers: { sessionId, recoveryDigest } });

      expect(await labeled(world)).toEqual({
        [sessionId]: "revoked",
        [recovered.sessionId]: "active",
      });
      expect(await world.store.sessions.read(sessionId, undefined, { latest: true })).toMatchObject(
        {
          sessionId: recovered.sessionId,
          state: "active",
        },
      );
    });
  });
}
