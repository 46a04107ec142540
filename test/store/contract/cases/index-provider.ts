import type {
  ProviderIndexResult,
  ProviderIndexStep,
} from "#server/store/commands/external-ids.ts";
import { describe, expect } from "vitest";

import { type ContractCase, PARTITION, type World } from "../world.ts";

const HOUR_MS = 3_600_000;
const ISSUED_MS = 1_800_000_000_000;

function run(world: World, step: ProviderIndexStep, key = "index"): Promise<ProviderIndexResult> {
  return world.store.sessions.indexProvider({ partition: PARTITION, key, ...step });
}

function add(sessionId: string, afterMs = 0): ProviderIndexStep {
  return { step: "add", sessionId, issuedAtMs: ISSUED_MS + afterMs, keepMs: HOUR_MS };
}

function logout(afterMs: number, keepMs = HOUR_MS): ProviderIndexStep {
  return { step: "logout", issuedAtMs: ISSUED_MS + afterMs, keepMs };
}

function sample(position: number): ProviderIndexStep {
  return { step: "sample", issuedAtMs: ISSUED_MS, count: 2, position };
}

export function describeProviderIndex(test: ContractCase): void {
  describe("the index of provider logins", () => {
    test("a logout returns the logins up to its own time, and leaves them in the index", async (world) => {
      for (const step of [add("later", 1), add("same"), add("same"), add("earlier", -1)]) {
        await run(world, step);
      }

      const expected = { size: 3, sessionIds: ["earlier", "same"] };
      expect(await run(world, logout(0))).toMatchObject(expected);
      expect(await run(world, logout(0))).toMatchObject(expected);
      expect(await run(world, logout(0), "other")).toMatchObject({ size: 0, sessionIds: [] });
      expect(await world.events()).toEqual([]);
    });

    test("a login sees the latest logout, even after a replay of an earlier one", async (world) => {
      await run(world, logout(0));
      await run(world, logout(-5_000));
      await run(world, logout(5_000, 0));

      expect(await run(world, add("same"))).toMatchObject({ isLoggedOut: true, size: 1 });
      expect(await run(world, add("later", 1))).toMatchObject({ isLoggedOut: false });
      expect(await run(world, add("same"), "other")).toMatchObject({ isLoggedOut: false });
    });

    test("a logout expires even if the index stays", async (world) => {
      await run(world, add("session"));
      await run(world, logout(0, 60_000));

      await world.setTime(59_999);
      expect(await run(world, sample(0))).toMatchObject({ isLoggedOut: true });
      await world.setTime(60_000);
      expect(await run(world, sample(0))).toMatchObject({ isLoggedOut: false, size: 1 });
    });

    test("samples cover every session, and removed sessions leave the index", async (world) => {
      for (const sessionId of ["c", "a", "b"]) await run(world, add(sessionId));

      expect((await run(world, sample(0.49))).sessionIds).toEqual(["a", "b"]);
      expect((await run(world, sample(0.99))).sessionIds).toEqual(["c"]);
      await run(world, { step: "remove", sessionIds: ["a", "c", "unknown"] });
      expect(await run(world, sample(0.99))).toMatchObject({ size: 1, sessionIds: ["b"] });
    });
  });
}
