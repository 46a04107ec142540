// Redis only: the replication of a revocation to the Redis replicas (D2).

import type { Redis } from "ioredis";
import { describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { mustBe } from "../contract/world.ts";
import { joinWorld } from "./fixtures.ts";

/** A time limit that even a busy machine meets. */
const LONG_MS = 20_000;

describe("a revocation", () => {
  it("is replicated once every replica that is online has it", async () => {
    const primary = await deployment.startRedis();
    const replicas = [
      await deployment.startRedis({ replicaOf: primary }),
      await deployment.startRedis({ replicaOf: primary }),
    ];
    const { harness, world } = await joinWorld(primary.url);
    const sessions = [await world.create(), await world.create()] as const;
    const first = mustBe(await world.revoke(sessions[0]), "revoked");
    expect(await harness.store.replicate([first.revision], LONG_MS)).toBe("replicated");

    replicas[1]?.pause();
    const { revision } = mustBe(await world.revoke(sessions[1]), "revoked");
    expect(await harness.store.replicate([revision], 200)).toBe("pending");
    replicas[1]?.resume();

    expect(await harness.store.replicate([revision], LONG_MS)).toBe("replicated");
  });

  it("is awaited after a write on the same connection, because newer servers confirm only that", async () => {
    const { harness, world } = await joinWorld((await deployment.startRedis()).url);
    const monitor = await harness.redis.monitor();
    deployment.defer(monitor.disconnect.bind(monitor));
    const lines = new Map<string, string[]>();
    monitor.on("monitor", (_time: string, [command = ""]: string[], line: string) => {
      lines.set(line, [...(lines.get(line) ?? []), command.toLowerCase()]);
    });
    const { revision } = mustBe(await world.revoke(await world.create()), "revoked");

    await harness.store.replicate([revision], LONG_MS);
    await eventually(() => [...lines.values()].flat().includes("wait"));

    const waiting = [...lines.values()].filter((commands) => commands.includes("wait"));
    expect(waiting.map((commands) => commands[commands.indexOf("wait") - 1])).toEqual(["hset"]);
  });

  it("delays nothing else while it waits", async () => {
    const primary = await deployment.startRedis();
    const replica = await deployment.startRedis({ replicaOf: primary });
    const { harness, world } = await joinWorld(primary.url);
    const [session, other] = [await world.create(), await world.create()];
    const { revision } = mustBe(await world.revoke(session), "revoked");
    replica.pause();

    let isPending = true;
    const waiting = harness.store.replicate([revision], LONG_MS).finally(() => {
      isPending = false;
    });
    for (let call = 0; call < 20; call += 1) {
      expect(await world.outcome(other)).toBe("valid");
      expect(await world.outcome(session)).toBe("revoked");
      await world.head();
    }
    expect(isPending).toBe(true);
    replica.resume();

    expect(await waiting).toBe("replicated");
  });

  it("is reported as alone if Redis has no replicas", async () => {
    const { harness, world } = await joinWorld((await deployment.startRedis()).url);
    const { revision } = mustBe(await world.revoke(await world.create()), "revoked");

    expect(await harness.store.replicate([revision], LONG_MS)).toBe("alone");
    expect(harness.store.stalePrimaryWindowMs()).toBe(0);
  });

  it.each([
    ["left", async (admin: Redis) => await admin.replicaof("NO", "ONE")],
    ["has not arrived", undefined],
  ] as const)("is not alone if a replica %s, because it may take over", async (_name, leave) => {
    const primary = await deployment.startRedis({
      config: { "repl-diskless-sync-delay": leave ? "0" : "600" },
    });
    const replica = leave
      ? await deployment.startRedis({ replicaOf: primary })
      : await deployment.startRedis({ config: { replicaof: `127.0.0.1 ${primary.port}` } });
    await leave?.(replica.admin);
    const expected = leave ? "connected_slaves:0" : "state=wait_bgsave";
    await eventually(async () => (await primary.admin.info("replication")).includes(expected));
    const { harness, world } = await joinWorld(primary.url);
    const { revision } = mustBe(await world.revoke(await world.create()), "revoked");

    expect(await harness.store.replicate([revision], 200)).toBe("pending");
    expect(harness.store.stalePrimaryWindowMs()).toBe(Infinity);
  });

  it("of another generation is not confirmed", async () => {
    const primary = await deployment.startRedis({ config: { "enable-debug-command": "yes" } });
    await deployment.startRedis({ replicaOf: primary });
    const { harness, world } = await joinWorld(primary.url);
    const { revision } = mustBe(await world.revoke(await world.create()), "revoked");
    await harness.redis.call("DEBUG", "CHANGE-REPL-ID");
    await world.head();

    expect(await harness.store.replicate([revision], LONG_MS)).toBe("pending");
    const next = { ...revision, sequence: revision.sequence + 1 };
    expect(await harness.store.replicate([next], LONG_MS)).toBe("pending");
  });

  it("is not known to be replicated while Redis is frozen, and the wait ends in time", async () => {
    const primary = await deployment.startRedis();
    await deployment.startRedis({ replicaOf: primary });
    const { harness, world } = await joinWorld(primary.url);
    const { revision } = mustBe(await world.revoke(await world.create()), "revoked");
    primary.pause();

    const result = await harness.store.replicate([revision], 100);
    primary.resume();

    expect(result).toBe("pending");
  });
});

describe("a primary that was replaced", () => {
  it.each([
    [0, {}, 0],
    [1, {}, Infinity],
    [1, { "min-replicas-to-write": "1", "min-replicas-max-lag": "3" }, 5_000],
    [0, { "min-replicas-to-write": "1", "min-replicas-max-lag": "0" }, Infinity],
  ])("of %i replicas with %j may respond for %d ms more", async (replicas, config, expected) => {
    const primary = await deployment.startRedis({ config });
    for (let count = 0; count < replicas; count += 1)
      await deployment.startRedis({ replicaOf: primary });
    const { harness } = await joinWorld(primary.url);

    expect(harness.store.stalePrimaryWindowMs()).toBe(expected);
  });

  it("has no bound after losing replicas, because those may have replaced it", async () => {
    const primary = await deployment.startRedis({
      config: {
        "min-replicas-to-write": "1",
        "min-replicas-max-lag": "3",
      },
    });
    const replicas = [];
    for (let count = 0; count < 4; count += 1)
      replicas.push(await deployment.startRedis({ replicaOf: primary }));
    const { harness } = await joinWorld(primary.url);
    expect(harness.store.stalePrimaryWindowMs()).toBe(Infinity);

    for (const replica of replicas.slice(1)) await replica.kill();
    await eventually(async () =>
      (await harness.redis.info("replication")).includes("connected_slaves:1"),
    );
    const inspections = await countInspections(harness.redis);
    await harness.redis.call("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes");
    await eventually(async () => (await countInspections(harness.redis)) > inspections);
    await eventually(() => harness.store.health().isConnected);

    expect(harness.store.stalePrimaryWindowMs()).toBe(Infinity);
  });
});

/** Counts the store's checks of a Redis. Each ends with ACL WHOAMI. */
async function countInspections(redis: Redis): Promise<number> {
  const calls = /cmdstat_acl\|whoami:calls=(\d+)/.exec(await redis.info("commandstats"));
  return Number(calls?.[1] ?? 0);
}
