// Redis only: full memory and a full disk.

import { StoreFullError } from "#server/store/store-error.ts";
import { beforeEach, describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { type RedisHarness, scanKeys } from "../../kit/redis/harness.ts";
import type { RedisServer } from "../../kit/redis/start-redis.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { PARTITION, request, type World } from "../contract/world.ts";
import { openWorld } from "./fixtures.ts";

let server: RedisServer;
let harness: RedisHarness;
let world: World;

async function start(): Promise<void> {
  ({ harness, world } = await openWorld(server.url));
}

beforeEach(async () => {
  server = await deployment.startRedis();
});

describe("a Redis at its memory limit", () => {
  it("rejects creations, updates and rotations, and serves everything else, J-21, S-36", async () => {
    await start();
    const session = await world.create();
    const other = await world.create();
    await world.setTime(120_000);
    await harness.redis.config("SET", "maxmemory", "1");

    await expect(world.create()).rejects.toBeInstanceOf(StoreFullError);
    await expect(world.update(session)).rejects.toBeInstanceOf(StoreFullError);

    expect(await world.outcome(session)).toBe("valid");
    expect((await world.touch(session)).record?.lastSeenAtMs).toBe(
      (await world.store.sessions.read(session.sessionId))?.nowMs,
    );
    await expect(world.rotate(session, "login")).rejects.toBeInstanceOf(StoreFullError);
    expect((await world.revoke(session)).kind).toBe("revoked");
    expect((await world.revokeSubject()).kind).toBe("revoked");
    expect(await world.outcome(other)).toBe("revoked");
    await harness.redis.config("SET", "maxmemory", "0");
    await world.setTime(3_600_000);
    await harness.redis.config("SET", "maxmemory", "1");
    expect(await world.store.sessions.reap(PARTITION, 10)).toBeGreaterThan(0);
  });
});

describe("a Redis that fills up", () => {
  /** Sets the memory limit so that this fraction of it is in use. */
  async function setMemoryUsage(share: number): Promise<void> {
    // The ballast makes the varying size of connection buffers negligible.
    await harness.redis.setrange("ballast", 64 * 2 ** 20, "end");
    const used = /used_memory:(\d+)/.exec(await harness.redis.info("memory"))?.[1];
    await harness.redis.config("SET", "maxmemory", String(Math.round(Number(used) / share)));
  }

  it("accepts new sessions until 85 % of its memory is used, S-36", async () => {
    await start();
    await world.create();

    await setMemoryUsage(0.8);
    expect((await world.create()).kind).toBe("created");
    await setMemoryUsage(0.9);
    await expect(world.create()).rejects.toBeInstanceOf(StoreFullError);
  });

  it("rotates until 95 %, then stores nothing for a rotation, and still revokes on token reuse, S-36", async () => {
    await start();
    const first = await world.create();
    await setMemoryUsage(0.9);
    const second = await world.rotate(first, "login", { request: request("rotation") });
    await setMemoryUsage(0.98);
    const before = await world.head();

    for (let count = 0; count < 10; count += 1) {
      const attempt = world.tryRotate(second, "periodic", { request: request(`full ${count}`) });
      await expect(attempt).rejects.toBeInstanceOf(StoreFullError);
    }
    expect(await world.head()).toEqual(before);
    expect((await scanKeys(harness.redis, harness.namespace)).filter(isRequest)).toHaveLength(1);

    const repeat = await world.tryRotate(first, "login", { request: request("rotation") });
    expect(repeat).toMatchObject({ kind: "rotated", revision: second.revision });
    await world.setTime(60_000);
    expect(await world.tryRotate(first, "login")).toMatchObject({ outcome: "revoked" });
    expect(await world.outcome(second)).toBe("revoked");
  });

  it("stores no idempotency record for an empty revocation once logins are rejected, S-36", async () => {
    await start();
    await world.revokeSubject();
    await setMemoryUsage(0.8);
    await world.revokeSubject({ subject: "nobody", request: request("with room") });
    await setMemoryUsage(0.9);

    for (let count = 0; count < 10; count += 1) {
      const repeatable = { subject: `nobody-${count}`, request: request(`full ${count}`) };
      expect((await world.revokeSubject(repeatable)).kind).toBe("revoked");
    }

    expect((await scanKeys(harness.redis, harness.namespace)).filter(isRequest)).toHaveLength(1);
  });

  function isRequest(key: string): boolean {
    return key.includes("}:r:");
  }
});

describe("a Redis that cannot write to its disk", () => {
  it("validates singly and in batches, and records no activity, J-18", async () => {
    await start();
    const session = await world.create();
    const revoked = await world.create();
    await world.revoke(revoked);
    await world.setTime(120_000);
    await server.failSaving();

    const reply = await world.touch(session);
    const batch = await world.validateTogether([
      world.validateCommand(session, { touch: true }),
      world.validateCommand(revoked),
    ]);

    expect(reply.outcome).toBe("valid");
    expect(reply.record?.lastSeenAtMs).toBe(reply.record?.createdAtMs);
    expect(batch.map(({ outcome }) => outcome)).toEqual(["valid", "revoked"]);
  });

  it("rejects writes, and reports that nothing was applied", async () => {
    await start();
    const session = await world.create();
    await server.failSaving();

    const attempts = [() => world.revoke(session), () => world.create(), () => world.head()];
    for (const attempt of attempts) {
      await expect(attempt()).rejects.toMatchObject({
        name: "StoreUnavailableError",
        applied: "no",
      });
    }
    expect(await world.outcome(session)).toBe("valid");
  });

  it("validates only while it has the required number of replicas, J-09", async () => {
    const replica = await deployment.startRedis({ replicaOf: server });
    await deployment.startRedis({ replicaOf: server });
    const { admin } = server;
    await admin.config("SET", "min-replicas-max-lag", "1");
    await admin.config("SET", "min-replicas-to-write", "2");
    await start();
    const session = await eventually(async () => await world.create());
    await server.failSaving();
    // Wait until the first replication proof has expired.
    const laterMs = performance.now() + 4_000;
    await eventually(() => performance.now() > laterMs);
    expect(await eventually(async () => await world.outcome(session))).toBe("valid");

    await replica.close();

    await eventually(async () => (await world.outcome(session).catch(String)) !== "valid");
    await expect(world.outcome(session)).rejects.toThrow("NOREPLICAS");
  });
});
