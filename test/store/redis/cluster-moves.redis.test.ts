// Redis only: store operations during the migration of a cluster slot.

import { systemClock } from "#server/base/clock.ts";
import { mintSessionId } from "#server/session/token.ts";
import { createKeySpace } from "#server/store/redis/scripts/keys.ts";
import type { Store } from "#server/store/store.ts";
import { Cluster } from "ioredis";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import { suiteDeployment } from "../../kit/deployment/vitest.ts";
import { SlotMigration } from "../../kit/redis/slot-migration.ts";
import { eventually } from "../../kit/time/eventually.ts";
import {
  liveCount,
  PARTITION,
  request,
  type SessionCredential,
  SUBJECT,
  TENANT,
  World,
} from "../contract/world.ts";
import { createStore, harnessOf } from "./fixtures.ts";

const NAMESPACE = "cc:";
const AUDIT = { method: "coatcheck.v1.SessionService/Test", caller: "shop" };
const FIRST_PAGE = { tenantId: TENANT, subject: SUBJECT, limit: 10, after: undefined };
const OPTIONS = { namespace: NAMESPACE, commandTimeoutMs: 1_000, reapIntervalMs: 0 };
const HEAD = createKeySpace(NAMESPACE).head(PARTITION);

const cluster = await suiteDeployment().startRedis({ topology: "cluster" });

describe("a slot that is being migrated, J-30", () => {
  let store: Store;
  let world: World;
  let move: SlotMigration;

  beforeEach(async () => {
    await Promise.all(cluster.servers.map(({ admin }) => admin.flushall()));
    store = createStore(cluster.url, OPTIONS);
    await store.start();
    // A connection may break while the cluster still propagates the previous migration.
    world = await eventually(() => World.join(harnessOf(store)));
    // Create every key first. Redis rejects a missing key anyway, which would hide the case under
    // test.
    await world.create({ tenantId: "globex", subject: "bob" });
    await world.revoke(await world.create({ subject: "carol", audit: AUDIT }), { audit: AUDIT });
    move = await SlotMigration.of(cluster, HEAD);
  });

  afterEach(async () => {
    await move.finish();
  });

  /** Counts the revocations of a session in the log. */
  async function revocationsOf({ sessionId }: SessionCredential): Promise<number> {
    const events = await world.events();
    return events.filter(
      ({ kind, target }) =>
        kind === "revoked" && target.kind === "session" && target.sessionId === sessionId,
    ).length;
  }

  it("validates a session that has not moved, even in a batch with sessions that have", async () => {
    const [stayed, moved] = [await world.create(), await world.create()];
    const nonexistent = { ...stayed, sessionId: mintSessionId(PARTITION) };
    await move.begin((name) => name.endsWith(moved.sessionId));
    expect(await eventually(async () => await world.outcome(stayed))).toBe("valid");
    using sent = vi.spyOn(Cluster.prototype, "sendCommand");

    const others = Promise.allSettled([world.outcome(moved), world.outcome(nonexistent)]);

    expect(await world.outcome(stayed)).toBe("valid");
    expect(await others).toMatchObject([{ status: "rejected" }, { status: "rejected" }]);
    // It was sent once in the batch and once alone, so it did not wait for the others' retries.
    const own = sent.mock.calls.filter(([{ args }]) => args.join().includes(stayed.sessionId));
    expect(own).toHaveLength(2);
  });

  it.each([
    ["the session", (name: string) => name.includes(":s:")],
    ["the head and the session", (name: string) => name.includes(":s:") || name === HEAD],
    ["the queue", (name: string) => name.endsWith(":x")],
    ["the log", (name: string) => name.endsWith(":log")],
    ["the subject's index", (name: string) => name.includes(":u:")],
    ["nothing", () => false],
  ])("rejects a revocation if a key has moved, and applies nothing: %s", async (_what, isMoved) => {
    const session = await world.create();
    await move.begin(isMoved);

    const failure = await world
      .revoke(session, { request: request(session.sessionId) })
      .catch((error: unknown) => error);

    expect(failure).toMatchObject({ name: "StoreUnavailableError", applied: "no" });
    await move.finish();
    expect(await eventually(async () => await world.outcome(session))).toBe("valid");
    expect(await eventually(async () => await revocationsOf(session))).toBe(0);
  });

  // With a request id, the script first reads the idempotency key, which no node has yet.
  it.each([
    ["the queue", (name: string) => name.endsWith(":x")],
    ["the log", (name: string) => name.endsWith(":log")],
    ["the subject's index", (name: string) => name.includes(":u:")],
  ])(
    "also rejects a revocation without a request id, and applies nothing: %s",
    async (_what, isMoved) => {
      const session = await world.create();
      await move.begin(isMoved);

      const failure = await world.revoke(session).catch((error: unknown) => error);

      expect(failure).toMatchObject({ name: "StoreUnavailableError", applied: "no" });
      await move.finish();
      expect(await eventually(async () => await world.outcome(session))).toBe("valid");
      expect(await eventually(async () => await revocationsOf(session))).toBe(0);
    },
  );

  it.each([
    ["its index", (name: string) => name.includes(":u:")],
    ["its sessions", (name: string) => name.includes(":s:")],
    ["nothing", () => false],
  ])(
    "rejects a subject's revocation if a key has moved, and applies nothing: %s",
    async (_what, isMoved) => {
      const session = await world.create();
      const before = await world.events();
      await move.begin(isMoved);

      const failure = await world.revokeSubject().catch((error: unknown) => error);

      expect(failure).toMatchObject({ name: "StoreUnavailableError", applied: "no" });
      await move.finish();
      expect(await eventually(async () => await world.outcome(session))).toBe("valid");
      expect(await world.events()).toHaveLength(before.length);
      expect((await world.revokeSubject()).kind).toBe("revoked");
      expect(await world.outcome(session)).toBe("revoked");
    },
  );

  it.each([
    ["a page of sessions", async () => await world.store.sessions.list(FIRST_PAGE)],
    [
      "a revocation of a device",
      async () => await world.store.sessions.revokeDevice(world.deviceCommand()),
    ],
  ])("rejects %s if the sessions have moved, and applies nothing", async (_what, call) => {
    await world.create();
    await move.begin((name) => name.includes(":s:"));

    await expect(call()).rejects.toMatchObject({ name: "StoreUnavailableError", applied: "no" });
  });

  it("sets no incident mode if its audit entry cannot be written", async () => {
    await move.begin((name) => name.endsWith(":audit"));

    const setting = world.store.setIncident({
      partition: PARTITION,
      maxStalenessMs: undefined,
      stopCaching: true,
      stopCreating: false,
      lastsMs: 60_000,
      rank: systemClock.wallMs(),
      leads: true,
      eventId: "incident",
      audit: AUDIT,
      reasonAdmin: "a test",
    });

    await expect(setting).rejects.toMatchObject({ applied: "no" });
    await move.finish();
    const { incident } = await eventually(
      async () => await world.store.log.pull(PARTITION, undefined, 1),
    );
    expect(incident).toBeUndefined();
  });

  it("sweeps no session partially", async () => {
    await world.create();
    await world.revokeTenant();
    await move.begin((name) => name.includes(":u:"));

    async function sweep(): Promise<unknown> {
      return await world.store.sessions.sweep(PARTITION, 0);
    }

    await expect(sweep()).rejects.toMatchObject({ applied: "no" });
    await move.finish();
    expect(await eventually(sweep)).toMatchObject({ swept: 1 });
    expect(await liveCount(world)).toBe(1);
  });

  it("reaps no session partially", async () => {
    const session = await world.create({ policy: { idleTimeoutMs: 1 } });
    await eventually(async () => (await world.outcome(session)) === "expired-idle");
    await move.begin((name) => name.includes(":u:"));

    async function reap(): Promise<unknown> {
      return await world.store.sessions.reap(PARTITION, 100);
    }

    await expect(reap()).rejects.toMatchObject({ applied: "no" });
    await move.finish();
    expect(await eventually(reap)).toBe(1);
    expect(await liveCount(world)).toBe(1);
  });

  it("does not block the reaper in other partitions", async () => {
    const reaping = createStore(cluster.url, { ...OPTIONS, reapIntervalMs: 10 });
    await move.begin(() => false);
    const next = PARTITION + 1;
    const sessionId = mintSessionId(next);
    await store.sessions.create(
      world.createCommand({ sessionId, subject: "", policy: { idleTimeoutMs: 1, retentionMs: 1 } }),
    );

    await reaping.start();

    await eventually(async () => (await store.sessions.read(sessionId)) === undefined);
  });

  it.each([
    ["the trail", /:a:audit$/],
    ["the tenant's own places", /:a:audit:o:/],
  ])("refuses a revocation whose audit entry cannot be written: %s", async (_what, moved) => {
    const audit = { method: "coatcheck.v1.SessionService/RevokeSession", caller: "shop" };
    const session = await world.create({ audit });
    await move.begin((name) => moved.test(name));

    const failure = await world.revoke(session, { audit }).catch((error: unknown) => error);

    expect(failure).toMatchObject({ name: "StoreUnavailableError", applied: "no" });
    await move.finish();
    expect(await eventually(async () => await world.outcome(session))).toBe("valid");
    expect(await eventually(async () => await revocationsOf(session))).toBe(0);
  });

  it("rejects a creation, and writes nothing on either node", async () => {
    await world.create();
    await move.begin((name) => name.includes(":s:") || name === HEAD);
    const targetKeys = await move.targetKeys();

    const failure = await world.tryCreate().catch((error: unknown) => error);

    expect(failure).toMatchObject({ name: "StoreUnavailableError", applied: "no" });
    expect(await move.targetKeys()).toEqual(targetKeys);
  });

  it("revokes once, in a new generation, if the migration ends while the call waits", async () => {
    const session = await world.create();
    const before = await world.head();
    await move.begin((name) => name.includes(":s:"));

    const revoking = world.revoke(session, { request: request(session.sessionId) });
    await move.finish();

    expect((await revoking).kind).toBe("revoked");
    expect(await eventually(async () => await world.outcome(session))).toBe("revoked");
    expect(await revocationsOf(session)).toBe(1);
    expect((await world.head()).generation).toBeGreaterThan(before.generation);
  });

  it("serves a validation that waited for the migration in a new generation", async () => {
    const session = await world.create();
    const before = await world.head();
    await move.begin((name) => name.includes(":s:"));

    const validating = world.validate(session);
    await move.finish();

    const { outcome, asOf } = await validating;
    expect(outcome).toBe("valid");
    expect(asOf.generation).toBeGreaterThan(before.generation);
  });

  it("loses and duplicates nothing under load, and no failed call is applied, F-20", async () => {
    const sessions = [];
    for (let number = 0; number < 30; number += 1) {
      sessions.push(await world.create({ subject: world.createCommand().subject }));
    }
    const unknown: unknown[] = [];
    /** Retries each revocation until it succeeds, as a caller does. */
    const revoking = sessions.map(async (session) => {
      await eventually(async () => {
        try {
          return await world.revoke(session, { request: request(session.sessionId) });
        } catch (error) {
          if ((error as { applied?: unknown }).applied !== "no") unknown.push(error);
          throw error;
        }
      });
    });
    await move.begin((name) => name.includes(":s:"));
    await move.finish();
    await Promise.all(revoking);

    expect(unknown).toEqual([]);
    for (const session of sessions) {
      expect(await world.outcome(session)).toBe("revoked");
      expect(await revocationsOf(session)).toBe(1);
    }
  });
});
