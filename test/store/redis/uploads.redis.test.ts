// How often the Lua scripts cross the link to Redis.

import { setTimeout as sleep } from "node:timers/promises";

import {
  loadScript,
  preloadScripts,
  SCRIPT_NAMES,
  type ScriptName,
} from "#server/store/redis/scripts/script-loader.ts";
import { ValidationOutcome } from "@coatcheck/proto";
import { Redis } from "ioredis";
import { describe, expect, it } from "vitest";

import type { Instance } from "../../kit/deployment/deployment.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import type { Transform } from "../../kit/network/proxied-connection.ts";
import { REVOCATIONS, respDecoder } from "../../kit/network/resp.ts";
import { slowLink } from "../../kit/network/slow-link.ts";
import type { RedisServer } from "../../kit/redis/start-redis.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { createStore } from "./fixtures.ts";

const WAIT = { timeoutMs: 30_000, intervalMs: 50 };

const NAMES = new Map(
  SCRIPT_NAMES.map((name) => [Buffer.from(loadScript(name)).toString("latin1"), name]),
);

/** Starts a Redis behind a proxy that lists the scripts whose source each connection has sent. */
async function startBehindLink(bytesPerSecond = Infinity) {
  const redis = await deployment.startRedis();
  const connections: { isForRevocations: boolean; uploads: ScriptName[] }[] = [];
  const throttle = slowLink(bytesPerSecond);
  const transform: Transform = (link) => {
    const next = throttle(link);
    const connection: (typeof connections)[number] = { isForRevocations: false, uploads: [] };
    connections.push(connection);
    const fromClient = respDecoder(({ bytes, strings }) => {
      connection.isForRevocations ||= strings.includes(REVOCATIONS);
      const name = NAMES.get(strings[strings[0] === "script" ? 2 : 1] ?? "");
      // The check of the permissions always sends its short script with EVAL.
      const isCheck = name === "check_rights" && strings[0] === "eval";
      if (name !== undefined && !isCheck) connection.uploads.push(name);
      next.fromClient(bytes);
    });
    return { ...next, fromClient };
  };
  const proxy = await deployment.startProxy(redis, { transform });
  return {
    ...{ redis, proxy, connections },
    uploads: () => connections.flatMap(({ uploads }) => uploads),
    repeated: () =>
      connections.flatMap(({ uploads }) =>
        uploads.filter((name, at) => uploads.indexOf(name) < at),
      ),
  };
}

async function untilLoaded({ admin }: RedisServer): Promise<void> {
  const all = `number_of_cached_scripts:${SCRIPT_NAMES.length}\r`;
  await eventually(async () => (await admin.info("memory")).includes(all), WAIT);
}

/** Waits for a login, a validation and a logout. */
async function untilServing({ api }: Pick<Instance, "api">): Promise<void> {
  async function serves(): Promise<void> {
    const { token } = await api.create();
    expect((await api.validate(token)).outcome).toBe(ValidationOutcome.VALID);
    await api.revoke({ target: { $case: "token", value: token } });
    expect((await api.validate(token)).outcome).toBe(ValidationOutcome.REVOKED);
  }
  await eventually(() => serves().then(() => true), WAIT);
}

describe("on a slow link to Redis", () => {
  it("an instance starts at 600 KB/s, and no connection sends a script twice", async () => {
    const { redis, proxy, connections, repeated } = await startBehindLink(600_000);

    await untilServing(await deployment.startAuthorityProcess({ redisUrl: proxy.redisUrl }));
    await untilLoaded(redis);

    expect(repeated()).toEqual([]);
    const forRevocations = connections.filter(({ isForRevocations }) => isForRevocations);
    expect(forRevocations.flatMap(({ uploads }) => uploads)).not.toContain("find_sessions");
  });

  it("three instances reconnect at 2 MB/s to a Redis without the scripts", async () => {
    const { redis, proxy, repeated } = await startBehindLink(2_000_000);
    const front = await deployment.startProxy(redis);
    const instances = await Promise.all(
      [1, 2, 3].map(() => deployment.startAuthorityProcess({ redisUrl: front.redisUrl })),
    );
    await Promise.all(instances.map(untilServing));

    front.cut();
    await redis.admin.script("FLUSH");
    front.redirect(proxy.port);
    front.heal();
    await Promise.all(instances.map(untilServing));
    await untilLoaded(redis);

    expect(repeated()).toEqual([]);
  });

  it("the upload does not keep the startup check from refusing an unsafe Redis", async () => {
    const { redis, proxy } = await startBehindLink(400_000);
    await redis.admin.config("SET", "maxmemory-policy", "allkeys-lru");

    const store = createStore(proxy.redisUrl, { dangerousRedis: false, commandTimeoutMs: 400 });

    await expect(store.start()).rejects.toThrow("maxmemory-policy is allkeys-lru");
  });
});

describe("an upload", () => {
  it("is shared by all calls that miss a flushed script", async () => {
    const { redis, proxy, uploads } = await startBehindLink();
    const instance = await deployment.startAuthority({ redis: { url: proxy.redisUrl } });
    await untilServing(instance);
    // On a slow machine, the instance serves before the other connection has sent every script.
    await untilLoaded(redis);
    // The connection for revocations has sent the script before, and cannot fall back on EVAL.
    await redis.admin.acl("SETUSER", "default", "-eval");
    await redis.admin.script("FLUSH");
    await instance.api.revokeSubject();
    const before = uploads().length;
    proxy.stall("both");
    await redis.admin.script("FLUSH");

    const subjects = Array.from({ length: 20 }, (_, index) => `user-${index}`);
    const calls = subjects.map((subject) => instance.api.revokeSubject({ subject }));
    await sleep(200);
    proxy.heal();
    // The NOSCRIPT replies arrive one by one.
    proxy.fragment(50);
    proxy.delay(1, 50);
    await Promise.all(calls);

    const sent = uploads().slice(before);
    expect(sent.filter((name) => name === "revoke_scope")).toEqual(["revoke_scope"]);
  });

  it("is repeated if its connection dies midway", async () => {
    const { redis, proxy, uploads, repeated } = await startBehindLink(5_000_000);
    const starting = createStore(proxy.redisUrl).start();
    await eventually(() => uploads().length > 3, { intervalMs: 1 });

    proxy.cut();
    await starting;
    await redis.admin.script("FLUSH");
    proxy.heal();

    await untilLoaded(redis);
    expect(repeated()).toEqual([]);
  });

  it("stops at a refusal, which fails no call, and is repeated", async () => {
    const { redis, proxy, uploads } = await startBehindLink();
    await redis.admin.acl("SETUSER", "default", "-script|load");
    const options = { url: proxy.redisUrl, reapIntervalMs: 50 };

    await untilServing(await deployment.startAuthority({ redis: options }));
    expect(uploads()).not.toContain("find_sessions");
    await redis.admin.acl("SETUSER", "default", "+script|load");

    await untilLoaded(redis);
  });

  it("is not repeated after a timeout, because it is still under way", async () => {
    const { proxy, uploads } = await startBehindLink();
    const client = new Redis(proxy.redisUrl, { lazyConnect: true });
    deployment.defer(client.disconnect.bind(client));
    await client.connect();
    client.options.commandTimeout = 5;
    proxy.stall("server-to-client");

    await preloadScripts(client).catch(() => undefined);
    await preloadScripts(client).catch(() => undefined);
    delete client.options.commandTimeout;
    proxy.heal();
    await client.ping();

    expect(uploads()).toEqual(SCRIPT_NAMES);
  });

  it("goes only to the cluster node that lacks the scripts", async () => {
    const cluster = await deployment.startRedis({ topology: "cluster" });
    const options = { url: cluster.url, reapIntervalMs: 100 };
    const instance = await deployment.startAuthority({ redis: options });
    await untilServing(instance);
    for (const server of cluster.servers) await untilLoaded(server);
    const [, flushed, other] = cluster.servers as readonly RedisServer[];
    const added = await cluster.addReplica();
    async function countLoads(server?: RedisServer): Promise<number> {
      const stats = await server?.admin.info("commandstats");
      return Number(/script\|load:calls=(\d+)/.exec(stats ?? "")?.[1] ?? 0);
    }
    await other?.admin.config("RESETSTAT");

    await added.admin.cluster("FAILOVER", "TAKEOVER");
    await untilLoaded(added);
    await flushed?.admin.config("RESETSTAT");
    await flushed?.admin.script("FLUSH");
    await eventually(async () => (await countLoads(flushed)) > 0, WAIT);

    expect(await countLoads(other)).toBe(0);
  });
});
