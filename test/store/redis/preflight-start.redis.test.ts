// The refusals of a Redis that can undo logouts: one that restarts from a snapshot alone, and one
// whose failover has no staleness bound.

import { mkdirSync, readdirSync } from "node:fs";
import { join } from "node:path";

import { PARTITION_COUNT } from "#server/session/partition.ts";
import { UnsafeRedisError } from "#server/store/redis/doctor/preflight.ts";
import type { RedisStoreOptions } from "#server/store/redis/redis-store.ts";
import type { Store } from "#server/store/store.ts";
import { describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { rewriteCommands } from "../../kit/network/resp.ts";
import { startProcess } from "../../kit/process/child.ts";
import { type CliResult, runCli } from "../../kit/process/run-cli.ts";
import { untilServing } from "../../kit/redis/clients.ts";
import { REDIS_PROGRAM } from "../../kit/redis/program.ts";
import type { RedisConfig } from "../../kit/redis/redis-server.ts";
import { slowLoad } from "../../kit/redis/slow-load.ts";
import { type RedisServer, withLogin } from "../../kit/redis/start-redis.ts";
import { CollectedLog } from "../../kit/telemetry/collected-log.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { createStore } from "./fixtures.ts";

type Options = Partial<RedisStoreOptions>;

const SNAPSHOTS = { save: "3600 1" };
const APPEND_ONLY = { appendonly: "yes" };
const REQUIRE_ONE = { "min-replicas-to-write": "1" };

async function start({ url }: { url: string }, options: Options = {}): Promise<Store> {
  const store = createStore(url, { dangerousRedis: false, ...options });
  await store.start();
  return store;
}

async function expectRefusal(
  check: string,
  redis: { url: string },
  options: Options = {},
): Promise<void> {
  const store = createStore(redis.url, { dangerousRedis: false, ...options });
  const starting = store.start();
  await expect(starting).rejects.toThrow(UnsafeRedisError);
  await expect(starting).rejects.toThrow(new RegExp(`COATCHECK_REDIS_SKIP_CHECKS=${check}$`));
  await store.close();
}

async function startReplicated(config: RedisConfig = {}, replicas = 1): Promise<RedisServer> {
  const primary = await deployment.startRedis({ config: APPEND_ONLY });
  for (let count = 0; count < replicas; count += 1) {
    await deployment.startRedis({ replicaOf: primary });
  }
  for (const setting of Object.entries(config)) await primary.admin.config("SET", ...setting);
  return primary;
}

/** Returns the server with a user that lacks a command. */
async function without(command: string, { admin, url }: RedisServer): Promise<{ url: string }> {
  await admin.call("ACL", "SETUSER", "limited", "on", ">p", "~*", "&*", "+@all", `-${command}`);
  return { url: withLogin(url, "limited:p") };
}

async function reconnect({ admin }: RedisServer): Promise<void> {
  await admin.call("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes");
}

/** Waits until the store refuses calls because of this check, although it is connected. */
async function untilHeldBack(store: Store, check: string): Promise<void> {
  await eventually(() => store.health().isConnected && store.health().failedChecks.includes(check));
  const refusal = "Redis has not passed the checks at startup";
  await expect(store.log.pull(0, undefined, 1)).rejects.toThrow(refusal);
  await expect(store.log.pullHistory(0, undefined, 1)).rejects.toThrow(refusal);
}

async function doctor(
  { url }: { url: string },
  env: Readonly<Record<string, string>> = {},
): Promise<CliResult> {
  return await runCli(["doctor"], { COATCHECK_REDIS_URL: url, ...env });
}

describe("a Redis that restarts from a snapshot alone, S-37", () => {
  it("is refused, and accepted with its data after the remedy in the error", async () => {
    const server = await deployment.startRedis({ config: SNAPSHOTS });
    await server.admin.set("other", "data");
    const env = { COATCHECK_LISTEN: "127.0.0.1:0", COATCHECK_REDIS_URL: server.url };
    const child = deployment.startChild("server/src/main.ts", { env });

    expect((await child.exited).code).toBe(4);
    expect(child.stderr).toMatch(
      /^ {2}persistence: .* CONFIG SET appendonly yes, wait .* only then run CONFIG REWRITE/m,
    );
    expect(await server.admin.dbsize()).toBe(1);

    await server.admin.config("SET", "appendonly", "yes");
    const awaited = child.stderr.match(/aof_\w+:\w+/g) ?? [];
    await eventually(async () => {
      const info = await server.admin.info("persistence");
      return awaited.every((field) => info.includes(field));
    });
    await server.kill();
    await server.start(APPEND_ONLY);
    expect(await server.admin.get("other")).toBe("data");
    await untilServing(await start(server));
  });

  it("is refused at a restart too, but does not stop a running instance", async () => {
    const server = await deployment.startRedis({ config: { ...SNAPSHOTS, ...APPEND_ONLY } });
    const running = await start(server);
    await untilServing(running);

    await server.admin.config("SET", "appendonly", "no");
    await reconnect(server);

    await eventually(() => running.health().failedChecks.includes("persistence"));
    await untilServing(running);
    await expectRefusal("persistence", server);
  });

  it.each<[string, () => Options]>([
    ["a journal", () => ({ journalPath: deployment.folder() })],
    ["the check skipped", () => ({ skippedChecks: ["persistence"] })],
    [
      "a declared durable service",
      () => ({ replicas: { total: Infinity, required: 0, maxLagMs: 0, isDurable: true } }),
    ],
  ])("is accepted with %s", async (_name, options) => {
    const store = await start(await deployment.startRedis({ config: SNAPSHOTS }), options());

    await untilServing(store);
    expect(store.health().failedChecks).toEqual([]);
  });

  it("is refused if it has stopped taking snapshots, but still has one", async () => {
    const server = await deployment.startRedis();
    await untilServing(await start(server));
    await server.admin.save();
    await expectRefusal("persistence", server);

    await server.kill();
    await server.start();

    await expectRefusal("persistence", server);
  });

  it("is not confused with a promoted Redis replica without persistence", async () => {
    const [primary, replica] = await Promise.all([
      deployment.startRedis(),
      deployment.startRedis(),
    ]);
    await untilServing(await start(primary));
    await replica.admin.replicaof("127.0.0.1", primary.port);
    await replica.untilReplicaOf(primary);
    await replica.admin.replicaof("NO", "ONE");

    await untilServing(await start(replica));
  });

  it("is accepted before its first snapshot if the setting cannot be read", async () => {
    const server = await deployment.startRedis({ config: SNAPSHOTS });

    await untilServing(await start(await without("config", server)));
  });

  it("is not confused with a Redis that is loading its append-only file", async () => {
    const server = await deployment.startRedis({ config: { ...SNAPSHOTS, ...APPEND_ONLY } });
    const flags = await slowLoad((command, ...args) => server.admin.call(command, ...args));
    await server.kill();
    const settings = ["--port", String(server.port), "--dir", server.folder, "--appendonly", "yes"];
    const loading = startProcess(REDIS_PROGRAM, ["--bind", "127.0.0.1", ...settings, ...flags]);
    await deployment.adopt(loading).waitForLine(/Loading RDB/);

    const store = await start(server);

    await eventually(() => store.health().isConnected);
    await expect(store.log.pull(0, undefined, 1)).rejects.toThrow("LOADING");
    expect(store.health().failedChecks).toEqual([]);
  });

  it("is refused on any one primary of a cluster", async () => {
    const config = { ...SNAPSHOTS, ...APPEND_ONLY };
    const cluster = await deployment.startRedis({ topology: "cluster", config });
    await cluster.servers[1]?.admin.config("SET", "appendonly", "no");

    await expectRefusal("persistence", cluster);
  });

  it("is announced by the doctor, unless the instance would start", async () => {
    const server = await deployment.startRedis({ config: SNAPSHOTS });

    const refused = await doctor(server);
    expect(refused.code).toBe(1);
    expect(refused.stderr).toContain("refuses to start because of: persistence.");
    expect((await doctor(server, { COATCHECK_JOURNAL_DIR: deployment.folder() })).code).toBe(0);
    const dangerous = await doctor(server, { COATCHECK_DANGEROUS_REDIS: "1" });
    expect(dangerous.stderr).not.toContain("refuses to start");
  });
});

describe("a Redis with a replica and no safeguard", () => {
  it("is refused at every attempt of a first start, which writes nothing", async () => {
    const primary = await startReplicated();
    const journalPath = deployment.folder();

    await Promise.all([1, 2, 3].map(() => expectRefusal("failover", primary, { journalPath })));
    await expectRefusal("failover", primary, { journalPath: join(journalPath, "missing") });
    await expectRefusal("failover", primary);

    expect(await primary.admin.dbsize()).toBe(0);
    expect(readdirSync(journalPath)).toEqual([]);
  });

  it("is refused although another deployment uses it", async () => {
    const primary = await startReplicated();
    const other = { namespace: "other:", journalPath: deployment.folder() };
    await untilServing(await start(primary, { ...other, skippedChecks: ["failover"] }));

    await expectRefusal("failover", primary, { journalPath: other.journalPath });
  });

  it("is refused if INFO shows that no Redis replica is required, although CONFIG is denied", async () => {
    await expectRefusal("failover", await without("config", await startReplicated()));
  });

  it("is refused if the requirement or the declaration is too low for a bound", async () => {
    const primary = await startReplicated(REQUIRE_ONE, 4);

    await expectRefusal("failover", primary);
    for (const [total, required] of [
      [0, 0],
      [4, 3],
    ] as const) {
      await expectRefusal("failover", primary, { replicas: { total, required, maxLagMs: 3_000 } });
    }
  });

  it("is refused behind Sentinels, even while its Redis replica is down", async () => {
    const redis = await deployment.startRedis({ topology: "sentinel", replicas: 1 });
    await expectRefusal("failover", redis);

    await redis.servers[1]?.kill();
    const { admin } = redis.servers[0];
    await eventually(async () => (await admin.info("replication")).includes("connected_slaves:0"));

    await expectRefusal("failover", redis);
    expect((await doctor(redis)).stderr).toContain("refuses to start because of: failover.");
  });

  it("is accepted with any safeguard, or with the check skipped", async () => {
    const primary = await startReplicated();
    const choices: readonly Options[] = [
      { needsVotes: true },
      { replicas: { total: 1, required: 1, maxLagMs: 3_000 } },
      { replicas: { total: Infinity, required: 0, maxLagMs: 0, isDurable: true } },
      { enterprise: { limitBytes: 2 ** 30 } },
      { skippedChecks: ["failover"] },
    ];
    // Each has its own namespace, so that it is a first start.
    for (const [index, options] of choices.entries()) {
      await start(primary, { ...options, namespace: `n${index}:` });
    }

    await primary.admin.config("SET", "min-replicas-to-write", "1");
    await start(primary, { namespace: "required:" });
    await start(await without("config", primary), { namespace: "unreadable:" });
  });

  it("is accepted in a cluster, which stops a replaced primary, even if CONFIG is denied", async () => {
    const cluster = await deployment.startRedis({ topology: "cluster" });
    await cluster.addReplica();
    for (const server of cluster.servers) await without("config", server);

    await untilServing(await start({ url: withLogin(cluster.url, "limited:p") }));
  });

  it("never blocks a deployment that has data or a journal", async () => {
    const primary = await deployment.startRedis({ config: APPEND_ONLY });
    const journalPath = deployment.folder();
    const first = await start(primary, { journalPath });
    await untilServing(first);
    await first.close();
    await deployment.startRedis({ replicaOf: primary });

    await (await start(primary)).close();
    await primary.admin.flushall();
    await expectRefusal("failover", primary);
    await untilServing(await start(primary, { journalPath }));
  });

  it("neither stops nor alarms a running instance whose Redis loses its data", async () => {
    const primary = await deployment.startRedis({ config: APPEND_ONLY });
    const running = await start(primary);
    await untilServing(running);
    await deployment.startRedis({ replicaOf: primary });
    await eventually(() => running.health().openPartitions === PARTITION_COUNT);

    await primary.admin.flushall();
    // This failure shows when the check has run again.
    await primary.admin.config("SET", "maxmemory-policy", "allkeys-lru");
    await reconnect(primary);

    await eventually(() => running.health().failedChecks.length > 0);
    expect(running.health().failedChecks).toEqual(["eviction-policy"]);
    await untilServing(running);
  });

  it("is accepted if a journal file cannot be read", async () => {
    const journalPath = deployment.folder();
    mkdirSync(join(journalPath, "cc.1-unreadable.journal"));

    await start(await startReplicated(), { journalPath });
  });

  it("is announced by the doctor, which tells an existing deployment to choose", async () => {
    const primary = await startReplicated();

    const refused = await doctor(primary);
    expect(refused.code).toBe(1);
    expect(refused.stdout).toMatch(/^refuse +failover .*COATCHECK_REQUIRE_VOTES/m);
    expect(refused.stderr).toContain("refuses to start because of: failover.");

    await untilServing(await start(primary, { skippedChecks: ["failover"] }));
    const existing = await doctor(primary);
    expect(existing.code).toBe(0);
    expect(existing.stdout).toMatch(/^warn +failover .*adding failover to COATCHECK_REDIS_SKIP/m);
    const accepted = await doctor(primary, { COATCHECK_REDIS_SKIP_CHECKS: "failover" });
    expect(accepted.stdout).toMatch(/^warn +failover .*\(overridden by/m);
  });
});

describe("an instance that starts before it can check Redis", () => {
  it("waits until a Redis with snapshots alone is fixed, and then serves by itself", async () => {
    const server = await deployment.startRedis({ config: SNAPSHOTS });
    await server.kill();
    const log = new CollectedLog();
    const store = await start(server, { log });

    await server.start();

    await untilHeldBack(store, "persistence");
    expect(await server.admin.dbsize()).toBe(0);
    expect(log.entries.map(({ message }) => message).join("\n")).toMatch(
      /CONFIG SET appendonly yes.* refuses to use it.* COATCHECK_REDIS_SKIP_CHECKS=persistence$/m,
    );
    await server.admin.config("SET", "appendonly", "yes");
    await untilServing(store);
  });

  it("leaves nothing that lets a later start accept a Redis replica without a safeguard", async () => {
    const primary = await startReplicated();
    const limited = await without("info", primary);
    const journalPath = deployment.folder();
    const store = await start(limited, { journalPath });

    await primary.admin.call("ACL", "SETUSER", "limited", "+info");

    await untilHeldBack(store, "failover");
    await store.close();
    expect(readdirSync(journalPath)).not.toEqual([]);
    await expectRefusal("failover", primary, { journalPath });
  });

  it("serves once a Redis replica beyond the declaration has left", async () => {
    const primary = await deployment.startRedis({ config: APPEND_ONLY });
    const replica = await deployment.startRedis({ replicaOf: primary });
    const replicas = { total: 0, required: 0, maxLagMs: 3_000 };
    const store = await start(await without("info", primary), { replicas });
    await primary.admin.call("ACL", "SETUSER", "limited", "+info");
    await untilHeldBack(store, "failover");

    await replica.kill();

    await untilServing(store);
  });

  it("serves if the server lacks a command that only the check sends", async () => {
    const transform = rewriteCommands((words) =>
      /^time$/i.test(words[0] ?? "") ? ["NOSUCH"] : words,
    );
    const proxy = await deployment.startProxy(await deployment.startRedis(), { transform });

    await untilServing(await start({ url: proxy.redisUrl }));
  });

  it("serves from the other primaries of a cluster while one cannot be checked", async () => {
    const cluster = await deployment.startRedis({ topology: "cluster", config: APPEND_ONLY });
    for (const server of cluster.servers) await without("monitor", server);
    await cluster.servers[1]?.admin.call("ACL", "SETUSER", "limited", "-info");

    const store = await start({ url: withLogin(cluster.url, "limited:p") });

    await eventually(() => store.log.pull(0, undefined, 1));
  });
});
