import { existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

import { Redis } from "ioredis";
import { describe, expect, it } from "vitest";

import { deployment } from "../deployment/vitest.ts";
import { startRedis, withLogin } from "./start-redis.ts";

describe("startRedis", () => {
  it.each([
    ["single", /^redis:/, 1],
    ["replicated", /^redis:/, 3],
    ["sentinel", /^redis\+sentinel:.*\/main$/, 1],
    ["cluster", /^redis\+cluster:/, 3],
  ] as const)(
    "configures every server of a %s Redis, and removes them",
    async (topology, url, count) => {
      const redis = deployment.use(await startRedis({ topology, config: { maxmemory: "1mb" } }));
      expect(redis.url).toMatch(url);
      expect(redis.servers).toHaveLength(count);
      for (const { admin } of redis.servers)
        expect(await admin.info()).toContain("maxmemory:1048576");

      await redis.close();

      expect(redis.servers.filter((each) => !each.hasEnded || existsSync(each.folder))).toEqual([]);
    },
  );

  it("reports why a server did not start", async () => {
    await expect(startRedis({ config: { unknown: "1" } })).rejects.toThrow(
      /Cannot start.*unknown/s,
    );
  });

  it("starts a replica that is online, also through a proxy", async () => {
    const primary = await deployment.startRedis();
    await primary.admin.set("key", "value");
    const via = await deployment.startProxy(primary);

    const replica = await deployment.startRedis({ replicaOf: primary, via });

    expect([await replica.admin.get("key"), via.connectionCount]).toEqual(["value", 1]);
  });

  it("waits until a replica that is online has the writes of every connection", async () => {
    const primary = await deployment.startRedis();
    const via = await deployment.startProxy(primary);
    const replica = await deployment.startRedis({ replicaOf: primary, via });
    const writer = new Redis(primary.url);
    deployment.defer(writer.disconnect.bind(writer));
    via.stall("server-to-client");
    await writer.set("key", "value");

    const reading = replica.untilReplicaOf(primary).then(() => replica.admin.get("key"));
    await sleep(200);
    via.heal();

    expect(await reading).toBe("value");
  });

  it("routes the endpoint of a replicated Redis to a primary with two online replicas", async () => {
    const client = new Redis((await deployment.startRedis({ topology: "replicated" })).url);
    deployment.defer(client.disconnect.bind(client));

    expect((await client.info("replication")).match(/state=online/g)).toHaveLength(2);
  });

  it("starts a Sentinel that names the primary", async () => {
    const redis = await deployment.startRedis({ topology: "sentinel", replicas: 1 });

    expect(await redis.primary()).toBe(redis.servers[0]);
    expect(await redis.servers[0].admin.info()).toContain("connected_slaves:1");
  });

  it("divides the slots of a cluster in order, and replicates the first primary", async () => {
    const { servers } = await deployment.startRedis({
      topology: "cluster",
      primaries: 2,
      replicas: 1,
    });

    const ranges = await servers[0].admin.cluster("SLOTS");

    expect(ranges.map(([first, last, primary]) => [first, last, primary?.[1]])).toEqual([
      [0, 8_191, servers[0].port],
      [8_192, 16_383, servers[1]?.port],
    ]);
    expect(await servers[0].admin.info()).toContain(`port=${servers[2]?.port ?? 0},state=online`);
  });

  it("can make a server reject writes as with a full disk", async () => {
    const server = await deployment.startRedis();

    await server.failSaving();

    await expect(server.admin.set("key", "value")).rejects.toThrow("MISCONF");
  });
});

it("withLogin replaces or removes the credentials of a URL", () => {
  expect(withLogin("redis+cluster://a:1", "u:p")).toBe("redis+cluster://u:p@a:1");
  expect(withLogin("redis://:secret@a:1", "")).toBe("redis://a:1");
});
