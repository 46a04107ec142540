// The refusal of a Redis whose snapshot only INFO shows, because `save` is empty or unreadable, and
// the deployments that must start nevertheless.

import { join } from "node:path";

import type { RedisStoreOptions } from "#server/store/redis/redis-store.ts";
import type { Store } from "#server/store/store.ts";
import { describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { startProcess } from "../../kit/process/child.ts";
import { runCli } from "../../kit/process/run-cli.ts";
import { untilServing } from "../../kit/redis/clients.ts";
import { EnterpriseRedis } from "../../kit/redis/enterprise.ts";
import { REDIS_PROGRAM } from "../../kit/redis/program.ts";
import { withoutCommands } from "../../kit/redis/provider-rewrites.ts";
import type { RedisConfig } from "../../kit/redis/redis-server.ts";
import { slowLoad } from "../../kit/redis/slow-load.ts";
import { type RedisServer, withLogin } from "../../kit/redis/start-redis.ts";
import { CollectedLog } from "../../kit/telemetry/collected-log.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { createStore } from "./fixtures.ts";

type Options = Partial<RedisStoreOptions>;

const NO_CONFIG = withoutCommands("CONFIG");
const STOCK = { save: "3600 1 300 100 60 10000" };
const MANAGED = { ...STOCK, ...NO_CONFIG };
/** With this, a primary writes dump.rdb for each Redis replica and each `redis-cli --rdb`. */
const DISK_SYNC = { "repl-diskless-sync": "no" };

function declared(total: number): Options {
  return { replicas: { total, required: total, maxLagMs: 3_000 } };
}

async function start({ url }: { url: string }, options: Options = {}): Promise<Store> {
  const store = createStore(url, { dangerousRedis: false, ...options });
  await store.start();
  return store;
}

async function expectStart(redis: { url: string }, options: Options = {}): Promise<void> {
  const store = await start(redis, options);
  // Otherwise the checks would not have run.
  expect(store.health().isConnected).toBe(true);
  await store.close();
}

async function expectRefusal({ url }: { url: string }, options: Options = {}): Promise<void> {
  const store = createStore(url, { dangerousRedis: false, ...options });
  await expect(store.start()).rejects.toThrow(
    /COATCHECK_REDIS_SKIP_CHECKS=(failover,)?persistence$/,
  );
  await store.close();
}

/** Stores a deployment's data, so that no later start is the first. */
async function useOnce(redis: { url: string }): Promise<void> {
  const store = await start(redis, { dangerousRedis: true });
  await untilServing(store);
  await store.close();
}

async function startUsed(config: RedisConfig): Promise<RedisServer> {
  const server = await deployment.startRedis({ config });
  await useOnce(server);
  return server;
}

/** Returns the deployment with a user that lacks these commands. */
async function without(
  redis: { url: string; servers: readonly RedisServer[] },
  ...commands: string[]
): Promise<{ url: string }> {
  const rules = ["on", ">p", "~*", "&*", "+@all", ...commands.map((command) => `-${command}`)];
  for (const { admin } of redis.servers) await admin.call("ACL", "SETUSER", "limited", ...rules);
  return { url: withLogin(redis.url, "limited:p") };
}

async function untilInfo({ admin }: RedisServer, text: string): Promise<void> {
  await eventually(async () => (await admin.info()).includes(text));
}

async function save(server: RedisServer): Promise<void> {
  await eventually(() => server.admin.save());
}

async function download(server: RedisServer, folder: string): Promise<void> {
  const args = ["-p", String(server.port), "--rdb", join(folder, "dump.rdb")];
  expect((await startProcess("redis-cli", args).exited).code).toBe(0);
  await untilInfo(server, "connected_slaves:0");
}

/** Starts a primary that has written a snapshot, and whose only Redis replica has just died. */
async function startAbandoned(config: RedisConfig): Promise<RedisServer> {
  const primary = await startUsed({ ...config, ...DISK_SYNC });
  await (await deployment.startRedis({ replicaOf: primary })).kill();
  await untilInfo(primary, "connected_slaves:0");
  return primary;
}

describe("a single Redis with snapshots whose CONFIG is unavailable, S-37", () => {
  it("makes the authority exit with code 4, as the doctor predicts", async () => {
    const server = await deployment.startRedis({ config: MANAGED });
    await save(server);
    const env = { COATCHECK_LISTEN: "127.0.0.1:0", COATCHECK_REDIS_URL: server.url };

    const doctor = await runCli(["doctor"], env);
    expect(doctor.code).toBe(1);
    expect(doctor.stderr).toContain("refuses to start because of: persistence.");

    const child = deployment.startChild("server/src/main.ts", { env });
    expect((await child.exited).code).toBe(4);
    expect(child.stderr).toMatch(/persistence: INFO shows .* snapshot.* COATCHECK_JOURNAL_DIR/);
  });

  it.each(["renamed", "denied"])("is refused if CONFIG is %s, and after a crash", async (kind) => {
    const server = await startUsed(kind === "renamed" ? MANAGED : STOCK);
    async function login(): Promise<{ url: string }> {
      return kind === "renamed" ? server : await without(server, "config");
    }
    await server.admin.bgsave();
    await untilInfo(server, "rdb_bgsave_in_progress:0");
    await expectRefusal(await login());

    await server.restart();

    await expectRefusal(await login());
    await expectRefusal(await login(), declared(0));
    await expectRefusal(await login(), { skippedChecks: ["failover"] });
  });

  it("is refused after CONFIG RESETSTAT has cleared the count of snapshots", async () => {
    const server = await startUsed(STOCK);
    await eventually(async () => !/uptime_in_seconds:[0-2]\r/.test(await server.admin.info()));
    await expectStart(await without(server, "config"));

    await save(server);
    await server.admin.config("RESETSTAT");

    await expectRefusal(await without(server, "config"));
  });

  it("starts with the doctor's warning before the first snapshot, and keeps running", async () => {
    const server = await deployment.startRedis({ config: MANAGED });
    const log = new CollectedLog();
    const store = await start(server, { log });
    await untilServing(store);

    const { stdout } = await runCli(["doctor"], { COATCHECK_REDIS_URL: server.url });
    const [, warning = "none"] = /^warn +persistence +(.*)/m.exec(stdout) ?? [];
    expect(log.entries.map(({ message }) => message).join("\n")).toContain(warning);
    expect(warning).toContain("refuses to start once there is a snapshot");

    await save(server);
    await server.admin.call("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes");
    await eventually(() => store.health().failedChecks.includes("persistence"));
    await untilServing(store);
  });

  it.each<[string, RedisConfig, () => Options]>([
    ["a journal", {}, () => ({ journalPath: deployment.folder() })],
    ["an append-only file", { appendonly: "yes" }, () => ({})],
    ["the check skipped", {}, () => ({ skippedChecks: ["persistence"] })],
    [
      "a durable declaration",
      {},
      () => ({ replicas: { total: Infinity, required: 0, maxLagMs: 0, isDurable: true } }),
    ],
  ])("serves with %s, also after a crash", async (_name, config, options) => {
    const server = await startUsed({ ...MANAGED, ...config });
    await save(server);
    await expectStart(server, options());

    await server.restart();

    const store = await start(server, options());
    await untilServing(store);
    expect(store.health().failedChecks).toEqual([]);
  });

  it.each(["yes", "no"])("is judged only after it has loaded, with appendonly %s", async (aof) => {
    const server = await deployment.startRedis({ config: { ...MANAGED, appendonly: aof } });
    const flags = await slowLoad((command, ...args) => server.admin.call(command, ...args));
    await save(server);
    await server.kill();
    const loading = startProcess(REDIS_PROGRAM, [
      ...["--bind", "127.0.0.1", "--port", String(server.port), "--dir", server.folder],
      ...["--appendonly", aof, "--rename-command CONFIG", "", ...flags],
    ]);
    await deployment.adopt(loading).waitForLine(/Loading RDB/);

    const store = await start(server);
    await eventually(() => store.health().isConnected);
    await expect(store.log.pull(0, undefined, 1)).rejects.toThrow("has not passed the checks");
    expect(store.health().failedChecks).toEqual([]);
    await loading.kill("SIGKILL");
    await server.start();

    if (aof === "yes") return await untilServing(store);
    await eventually(() => store.health().failedChecks.includes("persistence"));
    await expect(store.log.pull(0, undefined, 1)).rejects.toThrow("has not passed the checks");
  });
});

describe.each<[string, RedisConfig]>([
  ["an empty save", {}],
  ["no CONFIG", NO_CONFIG],
])("a Redis with %s and a replication backlog", (_name, config) => {
  it("is refused if redis-cli --rdb made it write a snapshot, and after a crash", async () => {
    const server = await startUsed({ ...config, ...DISK_SYNC });
    await download(server, deployment.folder());
    await expectRefusal(server);

    await server.restart();

    await untilInfo(server, "repl_backlog_active:1");
    await expectRefusal(server);
  });

  it("is refused after a diskless redis-cli --rdb, until it restarts without that file", async () => {
    const server = await startUsed(config);
    await download(server, deployment.folder());
    await expectRefusal(server);
    await server.restart();
    await useOnce(server);
    await expectStart(server);
    await download(server, server.folder);
    await expectRefusal(server);

    await server.restart();

    await expectRefusal(server);
    await expectRefusal(server, declared(0));
    await expectStart(server, { journalPath: deployment.folder() });
  });

  it("is refused as a former primary, and after a crash", async () => {
    const server = await startAbandoned(config);
    await expectRefusal(server);

    await server.restart();

    await expectRefusal(server);
  });

  it("starts with a connected Redis replica, as does that replica", async () => {
    const primary = await startUsed({ ...config, ...DISK_SYNC });
    const replica = await deployment.startRedis({ config, replicaOf: primary });

    await expectStart(primary);
    await expectStart(replica);
  });

  it("starts while its Redis replica is down, if a setting shows that it has one", async () => {
    const server = await startAbandoned(config);
    async function expectStarts(): Promise<void> {
      await expectStart(server, declared(1));
      await expectStart(server, { needsVotes: true });
      await expectStart(server, { skippedChecks: ["failover"] });
    }
    await expectStarts();

    await server.restart();
    await expectStarts();

    await server.kill();
    await server.start({ "min-replicas-to-write": "1" });
    await expectStart(server);
  });

  it("starts right after its promotion, unless it is declared a single node", async () => {
    const primary = await startUsed(config);
    const replica = await deployment.startRedis({ config, replicaOf: primary });
    await primary.kill();
    await replica.admin.replicaof("NO", "ONE");
    await expectStart(replica);
    await expectRefusal(replica, declared(0));

    await replica.kill();
    await replica.start({ replicaof: "no one" });

    await expectRefusal(replica);
  });

  it("starts behind Sentinels at each stage of a failover", async () => {
    // The Sentinels need CONFIG, so only the authority's user can lack it.
    const denied = config === NO_CONFIG ? "config" : "monitor";
    const options = { config: DISK_SYNC, replicas: 1 };
    const redis = await deployment.startRedis({ topology: "sentinel", ...options });
    const [old] = redis.servers;
    await useOnce(redis);

    await redis.failOver();
    await old.kill();
    const promoted = await redis.primary();
    await untilInfo(promoted, "connected_slaves:0");
    await save(promoted);
    await expectStart(await without({ url: redis.url, servers: [promoted] }, denied));

    // Now only the Sentinels remember the other node.
    await promoted.kill();
    await promoted.start({ replicaof: "no one" });
    await expectStart(await without({ url: redis.url, servers: [promoted] }, denied));
  });

  it("is refused behind Sentinels that know no Redis replica", async () => {
    const options = { config: { ...config, ...DISK_SYNC } };
    const redis = await deployment.startRedis({ topology: "sentinel", ...options });
    await download(redis.servers[0], deployment.folder());

    await expectRefusal(redis);
  });

  it("starts in a cluster while its Redis replica is down, and after a takeover", async () => {
    const options = { config: { ...config, ...DISK_SYNC } };
    const cluster = await deployment.startRedis({ topology: "cluster", ...options });
    const [primary] = cluster.servers;
    await useOnce(cluster);
    const replica = await cluster.addReplica();

    await replica.kill();
    await primary.restart();
    await untilInfo(primary, "connected_slaves:0");
    await eventually(async () => (await primary.admin.cluster("INFO")).includes("state:ok"));
    await expectStart(cluster);
    const servers = [primary, ...cluster.servers.slice(1, -1)];
    await expectStart(await without({ url: cluster.url, servers }, "cluster|nodes"));

    await replica.start();
    await replica.untilReplicaOf(primary);
    await primary.kill();
    await replica.admin.cluster("FAILOVER", "TAKEOVER");
    await untilInfo(replica, "role:master");
    await expectStart({ url: `redis+cluster://127.0.0.1:${replica.port}` });
  });

  it("is refused in a cluster without Redis replicas", async () => {
    const options = { config: { ...config, ...DISK_SYNC } };
    const cluster = await deployment.startRedis({ topology: "cluster", ...options });
    const [primary] = cluster.servers;
    await save(primary);
    await expectRefusal(await without(cluster, "cluster|nodes"));

    await download(primary, deployment.folder());

    await expectRefusal(cluster);
  });
});

it("Redis Enterprise, which hides its Redis replicas, starts with snapshots", async () => {
  const service = await EnterpriseRedis.start(deployment);
  Object.assign(service.info, { rdb_saves: "3", connected_slaves: "0", slave0: undefined });

  await expectStart(await service.endpoint(), { enterprise: { limitBytes: 2 ** 30 } });
});
