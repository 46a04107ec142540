// Following the Sentinels to a new primary.

import { parseRedisUrl } from "#server/store/redis/connection/redis-url.ts";
import { Sentinels } from "#server/store/redis/connection/sentinels.ts";
import type { Store } from "#server/store/store.ts";
import { beforeEach, describe, expect, it, vi } from "vitest";

import { deployment } from "../../../kit/deployment/vitest.ts";
import {
  connectionsTo,
  type RedisAccess,
  runDoctor,
  startStore,
  untilServing,
} from "../../../kit/redis/clients.ts";
import { passwordOf, type SampleNode, SampleRedis } from "../../../kit/redis/samples.ts";
import { eventually } from "../../../kit/time/eventually.ts";

let redis: SampleRedis;

beforeEach(() => {
  redis = deployment.use(new SampleRedis());
});

function accessVia(sentinels: readonly SampleNode[]): RedisAccess {
  const hosts = sentinels.map(({ port }) => `127.0.0.1:${port}`).join(",");
  return { url: `redis+sentinel://coatcheck:${passwordOf("coatcheck")}@${hosts}/main` };
}

/** Waits for the connections for calls, revocations, Pub/Sub and replica waits. */
async function untilAllAt({ admin }: SampleNode): Promise<void> {
  await eventually(async () => {
    const lines = await connectionsTo(admin);
    return lines.length === 4 && lines.some((line) => line.includes(" sub=1 "));
  });
}

/** Keeps the Sentinels from demoting a primary, and from closing its connections. */
async function preventDemotion({ admin }: SampleNode): Promise<void> {
  const denied = ["-multi", "-slaveof", "-replicaof", "-failover", "-client|kill"];
  await admin.call("ACL", "SETUSER", "sentinel", ...denied);
}

/** Starts a store, and has it open all four of its connections to the primary. */
async function connectAll(setup: RedisAccess, primary: SampleNode): Promise<Store> {
  const { store } = await startStore(setup);
  await store.replicate(await untilServing(store), 100);
  await untilAllAt(primary);
  return store;
}

/** Waits until every Sentinel knows the others and a replica that it can promote. */
async function untilWatching(sentinels: readonly SampleNode[], name = "main"): Promise<void> {
  for (const { admin } of sentinels) {
    await admin.call("SENTINEL", "DEBUG", "info-period", 300, "tilt-trigger", 60_000);
    await eventually(async () => {
      const replicas = JSON.stringify(await admin.call("SENTINEL", "REPLICAS", name));
      const others = (await admin.call("SENTINEL", "SENTINELS", name)) as readonly unknown[];
      return replicas.includes('"ok"') && others.length === sentinels.length - 1;
    });
  }
}

async function startSentinels(primary: SampleNode) {
  const sentinels = [
    await redis.startSentinel(primary),
    await redis.startSentinel(primary),
    await redis.startSentinel(primary),
  ] as const;
  await untilWatching(sentinels);
  return sentinels;
}

async function failOver({ admin }: SampleNode, name = "main"): Promise<void> {
  await eventually(async () => await admin.call("SENTINEL", "FAILOVER", name));
}

describe("after SENTINEL FAILOVER", () => {
  it("all four connections leave the old primary while it is still a primary", async () => {
    const old = await redis.startNode();
    const promoted = await redis.startReplica(old);
    const sentinels = await startSentinels(old);
    const store = await connectAll(accessVia(sentinels), old);
    await preventDemotion(old);

    await failOver(sentinels[2]);

    await untilAllAt(promoted);
    await untilServing(store);
    expect(await connectionsTo(old.admin)).toEqual([]);
    expect(await old.admin.info("replication")).toContain("role:master");
  });

  it("an outdated Sentinel does not keep the connections on the old primary", async () => {
    const old = await redis.startNode();
    const promoted = await redis.startReplica(old);
    // Without Pub/Sub the two never hear of each other.
    for (const { admin } of [old, promoted]) {
      await admin.call("ACL", "SETUSER", "sentinel", "-publish");
    }
    const [outdated, leader] = [await redis.startSentinel(old), await redis.startSentinel(old)];
    await untilWatching([leader]);
    await connectAll(accessVia([outdated, leader]), old);
    await preventDemotion(old);

    await failOver(leader);

    await untilAllAt(promoted);
    expect(await outdated.admin.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "main")).toEqual([
      "127.0.0.1",
      String(old.port),
    ]);
  });

  it("the connections stay open if the failover was of another primary", async () => {
    const [ours, theirs] = [await redis.startNode(), await redis.startNode()];
    await redis.startReplica(theirs);
    const lines = [
      `sentinel monitor other 127.0.0.1 ${theirs.port} 1`,
      "sentinel auth-user other sentinel",
      `sentinel auth-pass other ${passwordOf("sentinel")}`,
    ];
    const sentinel = await redis.startSentinel(ours, { lines });
    await untilWatching([sentinel], "other");
    const store = await connectAll(accessVia([sentinel]), ours);

    await failOver(sentinel, "other");
    await eventually(() => sentinel.server.output.includes("+switch-master other"));

    await untilServing(store);
    expect(store.health().disconnects).toBe(0);
  });
});

describe("with the primary and the first Sentinel frozen", () => {
  it("a running instance, a new instance and the doctor reach the next primary", async () => {
    const old = await redis.startNode();
    const promoted = await redis.startReplica(old);
    const sentinels = await startSentinels(old);
    // After a split vote, the Sentinels wait for twice this time.
    for (const { admin } of sentinels) {
      await admin.call("SENTINEL", "SET", "main", "failover-timeout", 5_000);
    }
    const running = await connectAll(accessVia(sentinels), old);

    old.server.pause();
    sentinels[0].server.pause();

    await untilAllAt(promoted);
    await untilServing(running);
    await untilServing((await startStore(accessVia(sentinels))).store);
    expect(await runDoctor(accessVia(sentinels))).toContainEqual(
      expect.objectContaining({ check: "role", level: "ok" }),
    );
  });
});

describe("with the only Sentinel in the URL frozen", () => {
  it("a running instance reconnects through the others, and the doctor names the cause", async () => {
    const primary = await redis.startNode();
    await redis.startReplica(primary);
    const [only] = await startSentinels(primary);
    await connectAll(accessVia([only]), primary);

    only.server.pause();
    await primary.admin.call("CLIENT", "KILL", "USER", "coatcheck");

    await untilAllAt(primary);
    await expect(runDoctor(accessVia([only]))).rejects.toThrow("NO_SENTINEL");
  });

  it("it also does if that Sentinel had no connection to the others when the instance started", async () => {
    const primary = await redis.startNode();
    await redis.startReplica(primary);
    const [only, ...others] = await startSentinels(primary);
    await only.admin.call("SENTINEL", "SET", "main", "down-after-milliseconds", 120_000);
    for (const { server } of others) await server.kill();
    await eventually(async () => {
      const peers = JSON.stringify(await only.admin.call("SENTINEL", "SENTINELS", "main"));
      return peers.match(/disconnected/g)?.length === 2;
    });
    await connectAll(accessVia([only]), primary);
    for (const { server } of others) await server.restart();

    only.server.pause();
    await primary.admin.call("CLIENT", "KILL", "USER", "coatcheck");

    await expect(untilAllAt(primary)).resolves.toBeUndefined();
  });

  it("a lookup uses the others even if all connections closed just after it named them", async () => {
    const primary = await redis.startNode();
    await redis.startReplica(primary);
    const [only] = await startSentinels(primary);
    const { follow } = new Sentinels(parseRedisUrl(accessVia([only]).url), {
      credentials: () => ({}),
      isWorking: () => Promise.resolve(true),
      warn: vi.fn(),
      onCorrection: vi.fn(),
    });
    const [first, second] = [new AbortController(), new AbortController()];
    deployment.defer(() => {
      for (const attempt of [first, second]) attempt.abort();
    });
    await follow({ signal: first.signal, reconnect: vi.fn() });
    await eventually(async () => String(await connectionsTo(only.admin)).includes("|sentinels"));
    // After another round trip, this process has read that reply.
    await only.admin.ping();

    first.abort();
    only.server.pause();

    const address = await follow({ signal: second.signal, reconnect: vi.fn() });
    expect(address.port).toBe(primary.port);
  });
});
