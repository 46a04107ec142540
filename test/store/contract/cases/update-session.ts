import type { ListCursor } from "#server/store/commands/read-sessions.ts";
import { describe, expect } from "vitest";

import { cause, type ContractCase, mustBe, request, START_MS, SUBJECT, TENANT } from "../world.ts";

export function describeUpdate(test: ContractCase): void {
  describe("updating a session", () => {
    test("an update replaces the session data and increments the version", async (world) => {
      const session = await world.create();
      await world.setTime(1_000);

      const updated = mustBe(await world.update(session), "updated");

      expect(updated.record).toMatchObject({
        version: 2,
        updatedAtMs: START_MS + 1_000,
        lastSeenAtMs: START_MS,
      });
      expect(updated.record.data).toEqual(Buffer.from("new facts"));
      expect((await world.validate(session)).record?.data).toEqual(Buffer.from("new facts"));
    });

    test("an update validates the current token as a validation does (P-125)", async (world) => {
      const authentication = { aal: 1, amr: [], authenticationAgeMs: 500 };
      const session = await world.rotate(await world.create({ authentication }), "login");
      const { tokenDigest } = session;

      const changed = mustBe(await world.update(session, { tokenDigest }), "updated");
      const unchanged = await world.update(session, {
        tokenDigest,
        expectedVersion: changed.record.version,
        data: undefined,
      });

      const { authenticatedAtMs, tokenFamily, asOf } = await world.validate(session);
      expect([authenticatedAtMs, tokenFamily]).toEqual([START_MS - 500, session.revision]);
      const expected = { currentToken: { authenticatedAtMs, tokenFamily }, revision: asOf };
      expect([changed, unchanged]).toMatchObject([expected, expected]);
    });

    test("an update validates no token in its grace period, and none in a retry", async (world) => {
      const previous = await world.create();
      const { tokenDigest } = await world.rotate(previous, "periodic");
      const retried = { tokenDigest, expectedVersion: 2, request: request("a") };

      const results = [
        await world.update(previous, { tokenDigest: previous.tokenDigest }),
        await world.update(previous, retried),
        await world.update(previous, retried),
      ];

      const validated = results.map((each) => mustBe(each, "updated").currentToken !== undefined);
      expect(validated).toEqual([false, true, false]);
    });

    test("private attributes are returned only by a read that asks for them", async (world) => {
      const { sessions } = world.store;
      const privateData = Buffer.from([0, 255, 10]);
      const session = await world.create({ privateData });
      const updated = mustBe(await world.update(session, { historyVersions: 1 }), "updated");

      const records = [
        updated.record,
        (await world.validate(session)).record,
        await sessions.read(session.sessionId, undefined, { history: true }),
      ];
      await world.revoke(session);
      const read = await sessions.read(session.sessionId, undefined, { privateData: true });

      for (const record of records) expect(record).not.toHaveProperty("privateData");
      expect(read).toMatchObject({ state: "revoked", privateData });
    });

    test("an update replaces or deletes private attributes, but not on a version conflict", async (world) => {
      const session = await world.create({ privateData: Buffer.from("first") });
      const stored = [];

      for (const [expectedVersion, text] of [
        [1, "second"],
        [1, "stale"],
        [2, ""],
      ] as const) {
        await world.update(session, { expectedVersion, privateData: Buffer.from(text) });
        const read = await world.store.sessions.read(session.sessionId, undefined, {
          privateData: true,
        });
        stored.push(read?.privateData?.toString());
      }

      expect(stored).toEqual(["second", "second", undefined]);
    });

    test("an update retains the requested number of earlier versions, newest first", async (world) => {
      const session = await world.create();
      const histories = [];

      for (const [index, historyVersions] of [2, 2, 2, 1, 0].entries()) {
        await world.setTime(1_000 * (index + 1));
        const data = Buffer.alloc(index + 2);
        await world.update(session, { data, expectedVersion: index + 1, historyVersions });
        const read = await world.store.sessions.read(session.sessionId, undefined, {
          history: true,
        });
        histories.push(read?.history);
      }

      expect(histories.map((history) => history?.map(({ version }) => version))).toEqual([
        [1],
        [2, 1],
        [3, 2],
        [4],
        [],
      ]);
      expect(histories[2]?.[1]).toEqual({
        version: 2,
        updatedAtMs: START_MS + 1_000,
        data: Buffer.alloc(2),
      });
    });

    test("an update logs a CHANGED event only if invalidateCaches is set", async (world) => {
      const session = await world.create();

      const withoutEvent = mustBe(await world.update(session), "updated");
      const withEvent = mustBe(
        await world.update(session, {
          expectedVersion: 2,
          invalidateCaches: true,
          eventId: "the change",
        }),
        "updated",
      );

      const events = await world.events();
      expect(withoutEvent.revision).toEqual(world.start);
      expect(events).toHaveLength(1);
      expect(events[0]).toMatchObject({
        revision: withEvent.revision,
        eventId: "the change",
        kind: "changed",
        trigger: undefined,
        cutoff: undefined,
        tenantId: "acme",
        target: { kind: "session", sessionId: session.sessionId },
      });
      expect(await world.outcome(session)).toBe("valid");
    });

    test("an update that expects an outdated version returns a conflict and changes nothing", async (world) => {
      const session = await world.create();
      await world.update(session);

      const result = await world.update(session, {
        data: Buffer.from("lost"),
        invalidateCaches: true,
      });

      expect(result).toEqual({ kind: "version-conflict", version: 2 });
      expect((await world.store.sessions.read(session.sessionId))?.data).toEqual(
        Buffer.from("new facts"),
      );
      expect(await world.events()).toEqual([]);
    });

    test("only one of two concurrent updates that expect the same version succeeds", async (world) => {
      const session = await world.create();

      const results = await Promise.all([world.update(session), world.update(session)]);

      expect(results.map(({ kind }) => kind).toSorted()).toEqual(["updated", "version-conflict"]);
    });

    test("an update without changes keeps the version and logs no event", async (world) => {
      const session = await world.create();
      await world.setTime(1_000);

      const updated = mustBe(await world.update(session, { data: undefined }), "updated");

      expect(updated.record).toMatchObject({ version: 1, updatedAtMs: START_MS });
      expect(updated.revision).toEqual(world.start);
      expect(await world.events()).toEqual([]);
    });

    test("an update without changes logs an event if invalidateCaches is set (P-168)", async (world) => {
      const session = await world.create();

      const updated = mustBe(
        await world.update(session, { data: undefined, invalidateCaches: true }),
        "updated",
      );

      expect(updated.record.version).toBe(1);
      expect(await world.events()).toMatchObject([{ kind: "changed", revision: updated.revision }]);
    });

    test("a list skips the sessions that a subject's change has finished (P-140)", async (world) => {
      const change = { order: 5, keys: ["a", "b"] };
      const sessions = [];
      for (const [index, written] of [
        change,
        { ...change, order: 6 },
        change,
        { ...change, keys: ["a"] },
        { ...change, order: 4 },
      ].entries()) {
        await world.setTime(index);
        const session = await world.create({ policy: { maxSessionsPerSubject: 0 } });
        await world.update(session, { subjectChange: written });
        sessions.push(session);
      }
      const ids = sessions.map(({ sessionId }) => sessionId);
      async function list(limit: number, after?: ListCursor) {
        const query = { tenantId: TENANT, subject: SUBJECT, limit: 10, includesEnded: true };
        const page = await world.store.sessions.list({
          ...query,
          after,
          skips: { ...change, limit },
        });
        return { ...page, ids: page.records.map(({ sessionId }) => sessionId) };
      }

      expect(await list(10)).toMatchObject({ ids: ids.slice(3), changedCount: 2, next: undefined });
      const first = await list(2);
      expect(first).toMatchObject({ ids: [], changedCount: 1, next: { sessionId: ids[1] } });
      expect(await list(2, first.next)).toMatchObject({ ids: ids.slice(3), changedCount: 1 });
      const fourth = { sessionId: ids[3], createdAtMs: START_MS + 3 };
      expect(await list(10, fourth)).toMatchObject({ ids: ids.slice(4), changedCount: 0 });
      await world.revoke(sessions[2], {
        cause: { ...cause("replaced"), initiatingEntity: "user" },
      });
      // A replaced session waits at the end of the index.
      const fifth = { sessionId: ids[4], createdAtMs: START_MS + 4 };
      expect(await list(10, fifth)).toMatchObject({ ids: [ids[2]], changedCount: 0 });
    });

    test("updating a revoked or expired session is rejected and returns its record", async (world) => {
      const revoked = await world.create();
      const idle = await world.create({ policy: { idleTimeoutMs: 1_000 } });
      await world.revoke(revoked);
      await world.setTime(1_000);

      expect(await world.update(revoked)).toMatchObject({
        kind: "not-live",
        record: { state: "revoked", end: { reason: "admin" } },
      });
      expect(await world.update(idle)).toMatchObject({
        kind: "not-live",
        record: { state: "expired" },
      });
    });

    test("updating a session that was revoked with its subject is rejected", async (world) => {
      const session = await world.create();
      await world.revokeSubject();

      expect(await world.update(session)).toMatchObject({
        kind: "not-live",
        record: { state: "revoked", version: 1 },
      });
    });

    test('updating an unknown session returns "not-found"', async (world) => {
      expect(await world.update(world.createCommand())).toEqual({ kind: "not-found" });
    });

    test("a retried update returns the first result and changes nothing", async (world) => {
      const session = await world.create();
      const change = { invalidateCaches: true, request: request("update") } as const;
      const first = mustBe(await world.update(session, change), "updated");

      const again = mustBe(await world.update(session, change), "updated");

      expect(again.revision).toEqual(first.revision);
      expect(again.record.version).toBe(2);
      expect(await world.events()).toHaveLength(1);
    });

    test("an update that reuses a request id with different arguments is rejected", async (world) => {
      const session = await world.create();
      await world.update(session, { request: request("update") });

      expect(
        await world.update(session, { request: request("update", "other"), expectedVersion: 2 }),
      ).toEqual({ kind: "request-id-reused" });
    });
  });
}
