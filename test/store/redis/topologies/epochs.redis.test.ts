// The primary to which an instance's connections lead, and its configuration epoch.

import { sleep, systemClock } from "#server/base/clock.ts";
import { silentLog } from "#server/base/log.ts";
import { AvailabilityLog } from "#server/store/redis/connection/availability-log.ts";
import { sentinelsOf } from "#server/store/redis/connection/create-client.ts";
import { RedisConnections } from "#server/store/redis/connection/redis-connections.ts";
import { parseRedisUrl } from "#server/store/redis/connection/redis-url.ts";
import { TrustMode } from "#server/store/redis/connection/trust-mode.ts";
import { LossRepair } from "#server/store/redis/failover/loss-repair.ts";
import { createKeySpace } from "#server/store/redis/scripts/keys.ts";
import type { Cluster } from "ioredis";
import { describe, expect, it } from "vitest";

import { deployment } from "../../../kit/deployment/vitest.ts";
import { storeOptions } from "../../../kit/redis/harness.ts";
import type { RedisServer } from "../../../kit/redis/start-redis.ts";
import { eventually } from "../../../kit/time/eventually.ts";

async function connect(url: string): Promise<RedisConnections> {
  const target = parseRedisUrl(url);
  const sentinels = sentinelsOf(target, undefined, { warn: () => undefined });
  const repair = new LossRepair({ ...storeOptions(url), namespace: "cc:", log: silentLog });
  const connections = new RedisConnections({
    target,
    connection: { commandTimeoutMs: 5_000, sentinels },
    keys: createKeySpace("cc:"),
    states: new AvailabilityLog(systemClock, silentLog, 16),
    partitionState: repair.state,
    mode: new TrustMode(target, {}),
    logRetention: 100,
    auditLength: 0,
    auditRetentionMs: 0,
    senderTag: undefined,
    meter: undefined,
    onReady: () => undefined,
    onNodes: () => undefined,
    onDenied: () => undefined,
  });
  await deployment.use(connections).connect();
  await eventually(() => connections.prepare().then(() => true));
  return connections;
}

async function readAll(connections: RedisConnections): Promise<ReadonlySet<number | undefined>> {
  return new Set(await Promise.all(Array.from({ length: 16 }, (_, p) => connections.readEpoch(p))));
}

async function startSentinel({ port }: RedisServer, epoch: number): Promise<RedisServer> {
  return await deployment.startRedis({
    sentinelConf: [
      `sentinel monitor main 127.0.0.1 ${port} 2`,
      `sentinel config-epoch main ${epoch}`,
      `sentinel current-epoch ${epoch}`,
      "sentinel down-after-milliseconds main 2000",
      "sentinel failover-timeout main 5000",
    ],
  });
}

/** Starts a primary whose Sentinels hear nothing from each other. */
async function startSilentPrimary(): Promise<RedisServer> {
  const primary = await deployment.startRedis();
  await primary.admin.call("ACL", "SETUSER", "default", "-publish");
  return primary;
}

function urlOf(sentinels: readonly { readonly port: number }[]): string {
  return `redis+sentinel://${sentinels.map(({ port }) => `127.0.0.1:${port}`).join(",")}/main`;
}

it("a plain endpoint has no epoch", async () => {
  const connections = await connect((await deployment.startRedis()).url);

  expect(await connections.readEpoch(0)).toBeUndefined();
});

describe("the epoch from Sentinels", () => {
  it("needs a majority that replies and shows it", async () => {
    const primary = await startSilentPrimary();
    const sentinels = await Promise.all([4, 4, 4].map((epoch) => startSentinel(primary, epoch)));
    const connections = await connect(urlOf(sentinels));
    expect(await readAll(connections)).toEqual(new Set([4]));

    sentinels[0]?.pause();
    expect(await connections.readEpoch(0)).toBe(4);

    await sentinels[1]?.admin.call("ACL", "SETUSER", "default", "-sentinel|master");
    expect(await connections.readEpoch(0)).toBeUndefined();
  });

  it("ignores another node in a lower epoch, but not in a higher one", async () => {
    const [primary, other] = [await startSilentPrimary(), await startSilentPrimary()];
    const majority = [await startSentinel(primary, 4), await startSentinel(primary, 4)];
    const third = await deployment.startProxy(await startSentinel(other, 3));
    const connections = await connect(urlOf([...majority, third]));
    expect(await connections.readEpoch(0)).toBe(4);

    third.redirect((await startSentinel(other, 5)).port);

    expect(await connections.readEpoch(0)).toBeUndefined();
  });
});

describe("learned Sentinels", () => {
  /** Waits until the Sentinels know each other, and the instance has had time to ask them. */
  async function untilKnown(sentinels: readonly RedisServer[]): Promise<void> {
    for (const { admin, port } of sentinels) {
      await eventually(async () => {
        const peers = JSON.stringify(await admin.call("SENTINEL", "SENTINELS", "main"));
        return sentinels.every((peer) => peer.port === port || peers.includes(`"${peer.port}"`));
      });
    }
    await sleep(4_000);
  }

  it("lead to the next primary after all have moved, and the dead ones do not count", async () => {
    const old = await deployment.startRedis();
    const next = await deployment.startRedis({ replicaOf: old });
    const sentinels = await Promise.all([4, 4, 4].map((epoch) => startSentinel(old, epoch)));
    await untilKnown(sentinels);
    const connections = await connect(urlOf(sentinels));
    for (let moved = 0; moved < 3; moved += 1) {
      await sentinels.shift()?.kill();
      sentinels.push(await startSentinel(old, 4));
      await untilKnown(sentinels);
    }

    await old.kill();

    await eventually(async () => (await connections.client.info()).includes(`port:${next.port}`));
    await sentinels[0]?.kill();
    expect(await eventually(() => connections.readEpoch(0))).toBeGreaterThan(4);
  });

  it.each([1, 3])("count once if the URL has other addresses for %i of them", async (listed) => {
    const primary = await deployment.startRedis();
    const sentinels = await Promise.all([4, 4, 4].map((epoch) => startSentinel(primary, epoch)));
    const aliases = await Promise.all(sentinels.map((each) => deployment.startProxy(each)));
    const connections = await connect(urlOf(aliases.slice(0, listed)));
    await untilKnown(sentinels);
    expect(await connections.readEpoch(0)).toBe(4);

    await Promise.all(sentinels.slice(1).map((each) => each.kill()));
    await untilKnown([]);

    expect(await connections.readEpoch(0)).toBeUndefined();
  });

  it("are requested once if the permission is missing", async () => {
    const sentinel = await startSentinel(await deployment.startRedis(), 4);
    await sentinel.admin.call("ACL", "SETUSER", "default", "-sentinel|sentinels");
    const connections = await connect(urlOf([sentinel]));
    await untilKnown([]);

    expect(await connections.readEpoch(0)).toBe(4);
    const denials = (await sentinel.admin.call("ACL", "LOG")) as unknown[][];
    expect(denials.map((fields) => fields.slice(0, 2))).toEqual([["count", 1]]);
  });
});

it("a partition stays open only while its slot uses the same connection", async () => {
  const { url, servers } = await deployment.startRedis({ topology: "cluster" });
  const { calls, client } = await connect(url);
  const partitions = [0, 8, 15];
  async function openAfter(change: () => Promise<unknown>): Promise<readonly number[]> {
    for (const partition of partitions) await calls.ready(partition);
    await change();
    await new Promise((resolve) => {
      (client as Cluster).refreshSlotsCache(resolve);
    });
    return partitions.filter((partition) => calls.isOpen(partition));
  }
  async function moveLast(): Promise<void> {
    const slot = await client.cluster("KEYSLOT", calls.keys.head(15));
    const id = await servers[0].admin.cluster("MYID");
    for (const { admin } of servers.toReversed()) await admin.cluster("SETSLOT", slot, "NODE", id);
  }

  expect(await openAfter(() => client.ping())).toEqual([0, 8, 15]);
  expect(await openAfter(moveLast)).toEqual([0, 8]);
  expect(await openAfter(() => servers[0].restart())).toEqual([8]);
});

describe("the epoch from a cluster", () => {
  it("is read once for all partitions, and needs a majority that replies and shows it", async () => {
    const { url, servers } = await deployment.startRedis({ topology: "cluster" });
    const connections = await connect(url);
    await servers[0].admin.config("RESETSTAT");

    expect(await readAll(connections)).toEqual(new Set([1, 2, 3]));
    expect(await servers[0].admin.info("commandstats")).toContain("cluster|nodes:calls=2,");

    servers[2]?.pause();
    expect(await readAll(connections)).toEqual(new Set([1, 2, undefined]));

    await servers[1]?.admin.call("ACL", "SETUSER", "default", "-cluster|nodes");
    expect(await readAll(connections)).toEqual(new Set([undefined]));
  });

  it("is withheld while a connection leads to a replaced primary", async () => {
    const cluster = await deployment.startRedis({ topology: "cluster" });
    const replica = await cluster.addReplica();
    const connections = await connect(cluster.url);

    await replica.admin.call("CLUSTER", "FAILOVER", "TAKEOVER");
    for (const { admin } of cluster.servers) {
      await eventually(async () =>
        String(await admin.cluster("NODES")).includes(" 4 connected 0-"),
      );
    }
    expect(await connections.readEpoch(0)).toBeUndefined();

    const epoch = await eventually(async () => {
      // A redirection refreshes the slot map.
      for (const client of connections.clients) await client.get(connections.calls.keys.head(0));
      return await connections.readEpoch(0);
    });
    expect(epoch).toBe(4);
  });

  it("is not taken from the only primary", async () => {
    const { url } = await deployment.startRedis({ topology: "cluster", primaries: 1 });

    expect(await (await connect(url)).readEpoch(0)).toBeUndefined();
  });
});
