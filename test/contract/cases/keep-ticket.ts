import { describe, expect } from "vitest";

import { type ContractCase, PARTITION } from "../world.js";

const PLACE = { partition: PARTITION, ticket: "ticket" };
const HOUR_MS = 3_600_000;

/** Tickets, and the creations that write one. */
export function describeTickets(test: ContractCase): void {
  describe("a ticket of an import", () => {
    test("holds what it was given first, for the longest time that was asked", async (world) => {
      const { sessions } = world.store;
      expect(await sessions.keepTicket({ ...PLACE, keepMs: HOUR_MS })).toBeUndefined();
      expect(await sessions.keepTicket({ ...PLACE, keepMs: HOUR_MS, sessionId: "" })).toBe("");
      expect(await sessions.keepTicket({ ...PLACE, keepMs: 2 * HOUR_MS, sessionId: "b" })).toBe("");
      await sessions.keepTicket({ ...PLACE, keepMs: 1 });

      await world.at(2 * HOUR_MS - 1);
      expect(await sessions.keepTicket(PLACE)).toBe("");
      await world.at(2 * HOUR_MS);
      expect(await sessions.keepTicket(PLACE)).toBeUndefined();
    });

    test("lets no second session be created, when the first is long gone", async (world) => {
      const imported = { ticket: PLACE.ticket, keepMs: 48 * HOUR_MS, unusedMs: 0 };
      const { sessionId } = await world.create({ imported });
      await world.at(24 * HOUR_MS);
      await world.store.sessions.reap(PARTITION, 10);

      expect(await world.store.sessions.read(sessionId)).toBeUndefined();
      expect(await world.tryCreate({ imported })).toEqual({ kind: "claimed", sessionId });
    });

    test("comes with a session that has used up a part of its idle time", async (world) => {
      const imported = { ticket: PLACE.ticket, keepMs: HOUR_MS, unusedMs: 40_000 };
      const created = await world.create({ imported, policy: { idleTimeoutMs: 60_000 } });

      await world.at(19_999);
      expect(await world.state(created)).toBe("active");
      await world.at(20_000);
      expect(await world.state(created)).toBe("expired");
    });
  });
}
