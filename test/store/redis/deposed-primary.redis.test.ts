// Redis only: a primary that was replaced, and goes on serving who still reaches it (F-19).

import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { systemClock } from "#server/base/clock.js";
import { randomBase62 } from "#server/base/random.js";
import type { RedisStoreOptions } from "#server/store/redis/redis-store.js";
import { Redis } from "ioredis";
import { afterEach, describe, expect, it } from "vitest";

import { ConnectionProxy } from "../../kit/network/connection-proxy.js";
import { ExchangeProxy } from "../../kit/network/resp-relay.js";
import { startTcpProxy } from "../../kit/network/tcp-proxy.js";
import { startRedisEndpoint } from "../../kit/redis/endpoint.js";
import { createRedisHarness, type RedisHarness } from "../../kit/redis/harness.js";
import {
  failSaving,
  type RedisServer,
  startRedisServer,
  untilFollowing,
} from "../../kit/redis/start-redis.js";
import { eventually } from "../../kit/time/eventually.js";
import { WallClock } from "../../kit/time/wall-clock.js";
import { World } from "../contract/world.js";
import { SessionLoad } from "./session-load.js";

const cleanups: (() => Promise<unknown>)[] = [];

afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function startServer(
  config: Record<string, string> = {},
  env: Readonly<Record<string, string>> = {},
): Promise<RedisServer> {
  const server = await startRedisServer({
    config: { "repl-diskless-sync-delay": "0", ...config },
    env,
  });
  cleanups.push(async () => {
    await server.close();
  });
  return server;
}

/** Starts a Redis that follows a port, and a plain connection to it. */
async function startFollower(port: number): Promise<{ server: RedisServer; admin: Redis }> {
  const server = await startServer({ replicaof: `127.0.0.1 ${port}` });
  const admin = new Redis(server.url);
  cleanups.push(async () => {
    admin.disconnect();
    await Promise.resolve();
  });
  await untilFollowing(admin);
  return { server, admin };
}

async function startProxy(port: number): Promise<ConnectionProxy> {
  const proxy = await ConnectionProxy.start(port);
  cleanups.push(async () => {
    await proxy.close();
  });
  return proxy;
}

async function startStore(
  url: string,
  options: Partial<RedisStoreOptions> = {},
): Promise<{ harness: RedisHarness; world: World }> {
  const harness = await createRedisHarness(url, { clock: systemClock, ...options });
  cleanups.push(async () => {
    await harness.store.close();
    harness.redis.disconnect();
  });
  return { harness, world: await World.join(harness) };
}

/** Waits until a follower has all that was written until now. */
async function settle({ redis }: RedisHarness): Promise<void> {
  await redis.set("settle", randomBase62(5));
  await redis.wait(1, 0);
}

describe("a revocation that a replaced primary takes", () => {
  it.each([
    ["found", false],
    ["found and written to", true],
  ])(
    "is said again where its answer comes after the successor was %s",
    async (_name, isWritten) => {
      const primary = await startServer();
      const { server: successor, admin } = await startFollower(primary.port);
      const proxy = await startProxy(primary.port);
      const { harness, world } = await startStore(proxy.url);
      const [session, other] = [await world.create(), await world.create()];
      await settle(harness);
      await admin.replicaof("NO", "ONE");

      proxy.hold("revocations");
      const revoking = world.revoke(session);
      const direct = new Redis(primary.url);
      await eventually(
        async () =>
          (await direct.hget(harness.keys.head(session.revision.partition), "seq")) === "1",
      );
      direct.disconnect();
      proxy.targetPort = successor.port;
      proxy.reset("calls");
      // Nobody knows of the revocation yet.
      await eventually(async () => (await world.outcome(session)) === "valid");
      if (isWritten) await world.rotate(other, "login");
      proxy.release("revocations");

      expect((await revoking).kind).toBe("revoked");
      expect(await eventually(async () => await world.outcome(session))).toBe("revoked");
    },
  );
});

describe("a revocation that is read from a replaced primary", () => {
  it("is said again where it is read after the successor was found", async () => {
    const primary = await startServer();
    const { server: successor, admin } = await startFollower(primary.port);
    const proxy = await startProxy(primary.port);
    const { harness, world } = await startStore(proxy.url);
    const session = await world.create();
    const other = await startStore(primary.url, { namespace: harness.namespace });
    await settle(harness);
    await admin.replicaof("NO", "ONE");
    await other.world.revoke(session);
    await other.harness.store.close();

    proxy.hold("revocations");
    const reading = world.events();
    await eventually(() => harness.store.health().outstanding > 0);
    proxy.targetPort = successor.port;
    proxy.reset("calls");
    // Nobody here knows of the revocation yet.
    await eventually(async () => (await world.outcome(session)) === "valid");
    proxy.release("revocations");

    await reading.catch(() => undefined);
    expect(await eventually(async () => await world.outcome(session))).toBe("revoked");
  });
});

describe("a primary that was cut off from its successor", () => {
  it("ends to answer by itself, for good, and what it took meanwhile is said again", async () => {
    const primary = await startServer({
      "min-replicas-to-write": "1",
      "min-replicas-max-lag": "3",
    });
    const link = await startTcpProxy({ targetPort: primary.port });
    cleanups.push(async () => {
      await link.close();
    });
    const { server: successor, admin } = await startFollower(link.port);
    const endpoint = await startRedisEndpoint();
    cleanups.push(endpoint.close);
    endpoint.turnTo(primary);
    const first = await startStore(endpoint.url);
    const [session, other] = [await first.world.create(), await first.world.create()];
    await settle(first.harness);
    expect(first.harness.store.stalePrimaryWindowMs()).toBeLessThan(Infinity);

    link.blackhole();
    await admin.replicaof("NO", "ONE");
    await first.world.revoke(other);
    const second = await startStore(successor.url, { namespace: first.harness.namespace });
    await second.world.revoke(session);
    // Nobody tells it: it misses its replica.
    const refusal = await eventually(async () => {
      return await first.world.outcome(session).then(() => undefined, String);
    });

    expect(refusal).toContain("NOREPLICAS");
    for (let attempt = 0; attempt < 100; attempt += 1) {
      await expect(first.world.outcome(session)).rejects.toThrow("NOREPLICAS");
      await expect(first.world.head()).rejects.toThrow("NOREPLICAS");
      expect(await second.world.outcome(session)).toBe("revoked");
    }

    endpoint.turnTo(successor);
    expect(await eventually(async () => await first.world.outcome(other))).toBe("revoked");
    expect(await first.world.outcome(session)).toBe("revoked");
    expect(await eventually(async () => await second.world.outcome(other))).toBe("revoked");
  });
});

describe("a primary that was cut off, and that Redis does not end to have answer", () => {
  it.each([
    "its disk is full",
    "it stood still",
    ...(WallClock.canStep ? ["its wall clock is set back"] : []),
  ])("is not answered for longer than promised where %s", async (trouble) => {
    const clock = new WallClock(join(mkdtempSync(join(tmpdir(), "coatcheck-clock-")), "clock"));
    const primary = await startServer(
      {
        "min-replicas-to-write": "1",
        "min-replicas-max-lag": "3",
      },
      clock.env,
    );
    const link = await startTcpProxy({ targetPort: primary.port });
    cleanups.push(async () => {
      await link.close();
    });
    const { server: successor, admin } = await startFollower(link.port);
    const first = await startStore(primary.url, { commandTimeoutMs: 2_000 });
    const session = await first.world.create();
    await settle(first.harness);
    if (trouble === "its disk is full") await failSaving(primary);
    expect(await first.world.outcome(session)).toBe("valid");

    link.blackhole();
    if (trouble === "it stood still") primary.pause();
    if (trouble === "its wall clock is set back") clock.step(-3_600);
    await admin.replicaof("NO", "ONE");
    const second = await startStore(successor.url, { namespace: first.harness.namespace });
    await second.world.revoke(session);
    const endsAtMs = performance.now() + first.harness.store.stalePrimaryWindowMs();
    await eventually(() => performance.now() > endsAtMs);
    primary.resume();

    const answers: string[] = [];
    await eventually(async () => {
      answers.push(await first.world.outcome(session).catch(String));
      return answers.at(-1)?.includes("NOREPLICAS");
    });
    expect(answers).not.toContain("valid");
    await expect(first.world.head()).rejects.toThrow(/NOREPLICAS|MISCONF/);
  });
});

describe("a primary that is replaced behind an open connection", () => {
  it("takes no revocation with it", async () => {
    const primary = await startServer();
    const { server: successor, admin } = await startFollower(primary.port);
    const proxy = await ExchangeProxy.start(primary);
    cleanups.push(async () => {
      await proxy.close();
    });
    const { harness, world } = await startStore(proxy.url);
    const [revoked, replaced, kept] = [
      await world.create(),
      await world.create(),
      await world.create(),
    ];
    await settle(harness);
    await admin.replicaof("NO", "ONE");
    await world.revoke(revoked);
    await world.rotate(replaced, "login");
    const { accepted } = proxy;

    proxy.turnTo(successor);

    expect(await world.outcome(revoked)).toBe("revoked");
    expect(await world.outcome(replaced)).toBe("revoked");
    expect(await world.outcome(kept)).toBe("valid");
    expect(harness.store.health()).toMatchObject({ eventsLost: 2, eventsReplayed: 2 });
    expect(proxy.accepted).toBe(accepted);
  });

  it("is told from its successor under load, whichever line comes there first", async () => {
    const primary = await startServer();
    const { server: successor, admin } = await startFollower(primary.port);
    const proxy = await ExchangeProxy.start(primary);
    cleanups.push(async () => {
      await proxy.close();
    });
    const { harness, world } = await startStore(proxy.url);
    const load = SessionLoad.start(world);
    await load.revokeMore();
    await admin.replicaof("NO", "ONE");
    await load.revokeMore();

    proxy.turnTo(successor);
    await load.revokeMore();
    await load.stop();

    expect(load.violations).toEqual([]);
    expect(await load.endedOutcomes()).not.toContain("valid");
    expect(harness.store.health().eventsLost).toBeGreaterThan(0);
  });
});
