import { describe, expect } from "vitest";

import { type ContractCase, mustBe, request, START_MS } from "../world.js";

/** Updates of the facts. */
export function describeUpdate(test: ContractCase): void {
  describe("an update", () => {
    test("replaces the facts and raises the version", async (world) => {
      const session = await world.create();
      await world.at(1_000);

      const updated = mustBe(await world.update(session), "updated");

      expect(updated.record).toMatchObject({
        version: 2,
        updatedAtMs: START_MS + 1_000,
        lastSeenAtMs: START_MS,
      });
      expect(updated.record.facts).toEqual(Buffer.from("new facts"));
      expect((await world.validate(session)).record?.facts).toEqual(Buffer.from("new facts"));
    });

    test("keeps as many earlier versions as it is told, the newest first", async (world) => {
      const session = await world.create();
      const kept = [];

      for (const [index, historyVersions] of [2, 2, 2, 1, 0].entries()) {
        await world.at(1_000 * (index + 1));
        const facts = Buffer.alloc(index + 2);
        await world.update(session, { facts, expectedVersion: index + 1, historyVersions });
        const read = await world.store.sessions.read(session.sessionId, undefined, {
          history: true,
        });
        kept.push(read?.history);
      }

      expect(kept.map((history) => history?.map(({ version }) => version))).toEqual([
        [1],
        [2, 1],
        [3, 2],
        [4],
        [],
      ]);
      expect(kept[2]?.[1]).toEqual({
        version: 2,
        updatedAtMs: START_MS + 1_000,
        facts: Buffer.alloc(2),
      });
    });

    test("appends nothing unless caches are to forget", async (world) => {
      const session = await world.create();

      const quiet = mustBe(await world.update(session), "updated");
      const loud = mustBe(
        await world.update(session, {
          expectedVersion: 2,
          invalidateCaches: true,
          eventId: "the change",
        }),
        "updated",
      );

      const events = await world.events();
      expect(quiet.revision).toEqual(world.start);
      expect(events).toHaveLength(1);
      expect(events[0]).toMatchObject({
        revision: loud.revision,
        eventId: "the change",
        kind: "changed",
        trigger: undefined,
        cutoff: undefined,
        tenantId: "acme",
        target: { kind: "session", sessionId: session.sessionId },
      });
      expect(await world.outcome(session)).toBe("valid");
    });

    test("at another version is a conflict and changes nothing", async (world) => {
      const session = await world.create();
      await world.update(session);

      const result = await world.update(session, {
        facts: Buffer.from("lost"),
        invalidateCaches: true,
      });

      expect(result).toEqual({ kind: "version-conflict", version: 2 });
      expect((await world.store.sessions.read(session.sessionId))?.facts).toEqual(
        Buffer.from("new facts"),
      );
      expect(await world.events()).toEqual([]);
    });

    test("of two at the same version lets one through", async (world) => {
      const session = await world.create();

      const results = await Promise.all([world.update(session), world.update(session)]);

      expect(results.map(({ kind }) => kind).toSorted()).toEqual(["updated", "version-conflict"]);
    });

    test("that changes nothing writes nothing", async (world) => {
      const session = await world.create();
      await world.at(1_000);

      const updated = mustBe(
        await world.update(session, { facts: undefined, invalidateCaches: true }),
        "updated",
      );

      expect(updated.record).toMatchObject({ version: 1, updatedAtMs: START_MS });
      expect(updated.revision).toEqual(world.start);
      expect(await world.events()).toEqual([]);
    });

    test("of a session that is not live is refused with what is left of it", async (world) => {
      const revoked = await world.create();
      const idle = await world.create({ policy: { idleTimeoutMs: 1_000 } });
      await world.revoke(revoked);
      await world.at(1_000);

      expect(await world.update(revoked)).toMatchObject({
        kind: "not-live",
        record: { state: "revoked", end: { reason: "admin" } },
      });
      expect(await world.update(idle)).toMatchObject({
        kind: "not-live",
        record: { state: "expired" },
      });
    });

    test("of a session under a cutoff is refused", async (world) => {
      const session = await world.create();
      await world.revokeSubject();

      expect(await world.update(session)).toMatchObject({
        kind: "not-live",
        record: { state: "revoked", version: 1 },
      });
    });

    test("of an unknown session finds nothing", async (world) => {
      expect(await world.update(world.createCommand())).toEqual({ kind: "not-found" });
    });

    test("repeated is handed its result and changes nothing", async (world) => {
      const session = await world.create();
      const change = { invalidateCaches: true, request: request("update") } as const;
      const first = mustBe(await world.update(session, change), "updated");

      const again = mustBe(await world.update(session, change), "updated");

      expect(again.revision).toEqual(first.revision);
      expect(again.record.version).toBe(2);
      expect(await world.events()).toHaveLength(1);
    });

    test("repeated with other arguments is refused", async (world) => {
      const session = await world.create();
      await world.update(session, { request: request("update") });

      expect(
        await world.update(session, { request: request("update", "other"), expectedVersion: 2 }),
      ).toEqual({ kind: "request-id-reused" });
    });
  });
}
