import { UNCHECKED_EVENTS_MAX } from "#server/store/commands/create-session.ts";
import { describe, expect } from "vitest";

import { type ContractCase, mustBe, SUBJECT, TENANT, type World } from "../world.ts";

async function revokeOthers(world: World, count: number): Promise<void> {
  const scope = {
    kind: "subject",
    tenantId: TENANT,
    subject: "bob",
    exceptSessionId: undefined,
  } as const;
  for (let event = 0; event < count; event += 1) await world.revokeScope(scope);
}

/** Tests the store's part of a login with a marker (S-65). */
export function describeLoginMarker(test: ContractCase): void {
  describe("a creation with a checked revision", () => {
    test("reads a bounded number of later events", async (world) => {
      const checkedThrough = await world.head();
      await revokeOthers(world, UNCHECKED_EVENTS_MAX);
      expect((await world.tryCreate({ checkedThrough })).kind).toBe("created");

      await revokeOthers(world, 1);

      expect((await world.tryCreate({ checkedThrough })).kind).toBe("outdated");
    });

    test("is outdated by an event for its subject, and not for another", async (world) => {
      const checkedThrough = await world.head();
      await revokeOthers(world, 1);
      expect((await world.tryCreate({ checkedThrough })).kind).toBe("created");

      const change = { tenantId: TENANT, subject: SUBJECT, eventId: "e" };
      const { revision } = mustBe(await world.store.sessions.announceChange(change), "announced");

      expect((await world.events()).at(-1)).toMatchObject({
        ...{ revision, kind: "changed", tenantId: TENANT },
        target: { kind: "subject", subject: SUBJECT },
      });
      expect((await world.tryCreate({ checkedThrough })).kind).toBe("outdated");
      expect((await world.tryCreate({ checkedThrough: revision })).kind).toBe("created");
    });

    test("is outdated by an event for a tenant", async (world) => {
      const checkedThrough = await world.head();
      await world.revokeTenant();

      expect((await world.tryCreate({ checkedThrough })).kind).toBe("outdated");
    });

    test("is outdated if the log is shorter, or in another generation", async (world) => {
      const checkedThrough = await world.head();
      const ahead = { ...checkedThrough, sequence: checkedThrough.sequence + 1 };
      expect((await world.tryCreate({ checkedThrough: ahead })).kind).toBe("outdated");

      await world.openGeneration();

      expect((await world.tryCreate({ checkedThrough })).kind).toBe("outdated");
    });
  });
}
