// Redis only: the store's behaviour during and after a Redis outage.

import { PARTITION_COUNT } from "#server/session/partition.ts";
import type { Revision } from "#server/session/revision.ts";
import { mintSessionId } from "#server/session/token.ts";
import type { RedisStoreOptions } from "#server/store/redis/redis-store.ts";
import { StoreUnavailableError } from "#server/store/store-error.ts";
import { describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { PARTITION, type World } from "../contract/world.ts";
import { openWorld, startHarness } from "./fixtures.ts";

const PERSISTENT = { appendonly: "yes", appendfsync: "always" };

async function pullOf(world: World, from: Revision): Promise<string> {
  return (await world.store.log.pull(PARTITION, from, 100)).verdict;
}

describe("a Redis that was killed and started again", () => {
  it("fails calls while it is down, and recovers by itself, J-05", async () => {
    const server = await deployment.startRedis({ config: PERSISTENT });
    const { world } = await openWorld(server.url);
    const session = await world.create();

    await server.kill();
    const failures = await eventually(async () => {
      const errors = await Promise.all([
        world.validate(session).catch((error: unknown) => error),
        world.revoke(session).catch((error: unknown) => error),
        world.store.log.pull(PARTITION, undefined, 1).catch((error: unknown) => error),
      ]);
      return errors.every(
        (error) => error instanceof StoreUnavailableError && error.applied === "no",
      )
        ? errors
        : undefined;
    });
    expect(failures).toHaveLength(3);
    await server.start();

    expect(await eventually(async () => await world.outcome(session))).toBe("valid");
  });

  it("reports that nothing was applied if the partition was not open yet (R5)", async () => {
    const server = await deployment.startRedis({ config: PERSISTENT });
    const { harness, world } = await openWorld(server.url, { commandTimeoutMs: 100 });
    const elsewhere = mintSessionId((PARTITION + 1) % PARTITION_COUNT);
    await harness.redis.call("CLIENT", "PAUSE", "500", "ALL");

    const [unopened, open] = await Promise.all(
      [{ sessionId: elsewhere, subject: "" }, {}].map(
        async (command) => await world.tryCreate(command).catch((reason: unknown) => reason),
      ),
    );

    expect(unopened).toMatchObject({ name: "StoreUnavailableError", applied: "no" });
    expect(open).toMatchObject({ name: "StoreUnavailableError", applied: "unknown" });
  });

  it("continues in a new generation, against which old positions are checked, F-18", async () => {
    const server = await deployment.startRedis({ config: PERSISTENT });
    const { world } = await openWorld(server.url);
    await world.revokeSubject();
    await world.revokeSubject();
    const before = await world.head();

    await server.restart();
    const after = await eventually(async () => await world.head());

    expect(after.generation).toBeGreaterThan(before.generation);
    expect(after.sequence).toBe(0);
    expect(await pullOf(world, before)).toBe("continue");
    expect(await pullOf(world, { ...before, sequence: 1 })).toBe("continue");
    expect(await pullOf(world, { ...before, sequence: 3 })).toBe("history-forked");
    expect(await pullOf(world, { ...after, sequence: 1 })).toBe("behind");
  });

  it("returns no validation result as of the old generation", async () => {
    const server = await deployment.startRedis({ config: PERSISTENT });
    const { world } = await openWorld(server.url);
    const session = await world.create();
    const before = await world.head();

    await server.restart();
    const reply = await eventually(async () => await world.validate(session));

    expect(reply.outcome).toBe("valid");
    expect(reply.asOf.generation).toBeGreaterThan(before.generation);
  });

  it("that came back empty accepts no old position, F-23", async () => {
    const server = await deployment.startRedis();
    const { world, harness } = await openWorld(server.url);
    const name = await harness.store.deploymentId();
    const session = await world.create();
    await world.revokeSubject();
    const before = await world.head();

    await server.restart();

    expect(await eventually(async () => await world.outcome(session))).toBe("not-found");
    // Pulls have a connection of their own, which may come back later.
    expect(await eventually(async () => await pullOf(world, before))).toBe("too-old");
    expect((await world.head()).generation).toBeGreaterThan(before.generation);
    expect(await harness.store.deploymentId()).toBe(name);
  });
});

describe("a store that starts while Redis is unreachable", () => {
  it("fails calls, and serves once Redis has started", async () => {
    const server = await deployment.startRedis();
    await server.kill();

    const harness = await startHarness(server.url);
    await expect(harness.store.log.pull(PARTITION, undefined, 1)).rejects.toMatchObject({
      name: "StoreUnavailableError",
      applied: "no",
    });
    await server.start();

    const { head } = await eventually(
      async () => await harness.store.log.pull(PARTITION, undefined, 1),
    );
    expect(head.sequence).toBe(0);
  });
});

describe("a connection that breaks", () => {
  async function startProxied(options: Partial<RedisStoreOptions> = {}) {
    const server = await deployment.startRedis();
    const proxy = await deployment.startProxy(server);
    return { proxy, direct: server.admin, ...(await openWorld(proxy.redisUrl, options)) };
  }

  it("during a mutation leaves its outcome unknown, and an idempotent retry resolves it, J-13", async () => {
    const { proxy, world, harness, direct } = await startProxied();
    const log = harness.keys.head(PARTITION).replace(/head$/, "log");
    const session = await world.create();
    const request = { key: "k".repeat(22), argumentsDigest: "a" };

    proxy.stall("server-to-client");
    const attempt = world.revoke(session, { request }).catch((error: unknown) => error);
    await eventually(async () => (await direct.exists(log)) === 1);
    proxy.cut();
    const failure = await attempt;
    proxy.heal();
    const repeat = await eventually(async () => await world.revoke(session, { request }));

    expect(failure).toMatchObject({ name: "StoreUnavailableError", applied: "unknown" });
    expect(repeat.kind).toBe("revoked");
    expect((await world.events()).filter(({ kind }) => kind === "revoked")).toHaveLength(1);
  });

  it("silently fails calls in time, and is replaced", async () => {
    const { proxy, world } = await startProxied({ commandTimeoutMs: 500 });
    const session = await world.create();

    proxy.blackhole();
    const failure: unknown = await world.validate(session).catch((error: unknown) => error);
    const accepted = proxy.acceptedCount;
    await eventually(async () => {
      await world.validate(session).catch(() => undefined);
      return proxy.acceptedCount > accepted;
    });
    proxy.heal();

    expect(failure).toMatchObject({ name: "StoreUnavailableError", applied: "unknown" });
    expect(await eventually(async () => await world.outcome(session))).toBe("valid");
  });

  it("and reconnects at once serves nothing before a pull has succeeded on it", async () => {
    const { proxy, world, harness } = await startProxied();
    const session = await world.create();
    const before = await world.head();
    // As if the new connection led to another primary.
    await harness.redis.hset(harness.keys.head(PARTITION), "rid", "another");

    proxy.resetAll();
    const reply = await eventually(async () => await world.validate(session));

    expect(reply.asOf.generation).toBeGreaterThan(before.generation);
  });
});

describe("a Redis replica", () => {
  it("is rejected, also for validations, J-07", async () => {
    const primary = await deployment.startRedis();
    const replica = await deployment.startRedis();
    const { world } = await openWorld(primary.url);
    const session = await world.create();
    const namespace = (await primary.admin.keys("*"))[0]?.split("{")[0] ?? "";
    const { admin } = replica;
    await admin.replicaof("127.0.0.1", primary.port);
    await eventually(async () => (await admin.dbsize()) > 0);

    const harness = await startHarness(replica.url, { namespace });

    await expect(
      harness.store.sessions.validate(world.validateCommand(session)),
    ).rejects.toMatchObject({ name: "StoreUnavailableError", applied: "no" });
  });

  it("is rejected if it was demoted under an open connection", async () => {
    const primary = await deployment.startRedis();
    const other = await deployment.startRedis();
    const { world, harness } = await openWorld(primary.url);
    const session = await world.create();
    expect(await world.outcome(session)).toBe("valid");

    await harness.redis.replicaof("127.0.0.1", other.port);

    await expect(world.validate(session)).rejects.toBeInstanceOf(StoreUnavailableError);
  });
});
