import { describe, expect } from "vitest";

import { type ContractCase, PARTITION } from "../world.ts";

const MAPPING = { partition: PARTITION, mappingKey: "ticket" };
const HOUR_MS = 3_600_000;

/** Tests import mappings, which map an imported id to its session. */
export function describeImportMappings(test: ContractCase): void {
  describe("import mappings", () => {
    test("an import mapping keeps its first value for the longest retention that was requested", async (world) => {
      const { sessions } = world.store;
      expect(await sessions.upsertImportMapping({ ...MAPPING, keepMs: HOUR_MS })).toBeUndefined();
      expect(
        await sessions.upsertImportMapping({ ...MAPPING, keepMs: HOUR_MS, sessionId: "" }),
      ).toBe("");
      expect(
        await sessions.upsertImportMapping({ ...MAPPING, keepMs: 2 * HOUR_MS, sessionId: "b" }),
      ).toBe("");
      await sessions.upsertImportMapping({ ...MAPPING, keepMs: 1 });

      await world.setTime(2 * HOUR_MS - 1);
      expect(await sessions.upsertImportMapping(MAPPING)).toBe("");
      await world.setTime(2 * HOUR_MS);
      expect(await sessions.upsertImportMapping(MAPPING)).toBeUndefined();
    });

    test("an import mapping blocks a second import even after the first session's record is deleted", async (world) => {
      const imported = { mappingKey: MAPPING.mappingKey, keepMs: 48 * HOUR_MS, unusedMs: 0 };
      const { sessionId } = await world.create({ imported });
      await world.setTime(24 * HOUR_MS);
      await world.store.sessions.reap(PARTITION, 10);

      expect(await world.store.sessions.read(sessionId)).toBeUndefined();
      expect(await world.tryCreate({ imported })).toEqual({ kind: "claimed", sessionId });
    });

    test("an imported session's idle timeout includes the time it was idle in the source store", async (world) => {
      const imported = { mappingKey: MAPPING.mappingKey, keepMs: HOUR_MS, unusedMs: 40_000 };
      const created = await world.create({ imported, policy: { idleTimeoutMs: 60_000 } });

      await world.setTime(19_999);
      expect(await world.state(created)).toBe("active");
      await world.setTime(20_000);
      expect(await world.state(created)).toBe("expired");
    });
  });
}
