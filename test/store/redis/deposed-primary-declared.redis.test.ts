// Checks the bound that comes from declared Redis replicas instead of Redis's settings (P-122).

import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";

import { systemClock } from "#server/base/clock.ts";
import { PARTITION_COUNT } from "#server/session/partition.ts";
import type { DeclaredReplicas } from "#server/store/redis/connection/replica-declaration.ts";
import { inspectRedis } from "#server/store/redis/doctor/inspect-redis.ts";
import { describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { startStore } from "../../kit/redis/clients.ts";
import type { HarnessOptions } from "../../kit/redis/harness.ts";
import { withoutCommands } from "../../kit/redis/provider-rewrites.ts";
import { CollectedLog } from "../../kit/telemetry/collected-log.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { mustBe, World } from "../contract/world.ts";
import { startHarness } from "./fixtures.ts";

const NO_CONFIG = withoutCommands("CONFIG");
const SINGLE = { total: 0, required: 0, maxLagMs: 3_000 };
const ONE = { total: 1, required: 1, maxLagMs: 3_000 };
const TWO = { total: 2, required: 2, maxLagMs: 3_000 };

async function start(
  url: string,
  replicas: DeclaredReplicas | undefined,
  options: HarnessOptions = {},
) {
  const log = new CollectedLog();
  const harness = await startHarness(url, { replicas, log, ...options });
  return {
    harness,
    store: harness.store,
    logged: () => log.entries.map(({ message }) => message).join("\n"),
  };
}

async function revokeOne(world: World) {
  return mustBe(await world.revoke(await world.create()), "revoked").revision;
}

describe("declared Redis replicas", () => {
  it("give a bound only if a replaced primary cannot keep the required number", async () => {
    const redis = await deployment.startRedis({
      topology: "sentinel",
      config: NO_CONFIG,
      replicas: 2,
    });
    const [{ url }] = redis.servers;
    const half = { ...TWO, required: 1 };

    const undeclared = await start(url, undefined);
    const all = await start(url, TWO);
    const some = await start(url, half);
    const withSentinels = await start(redis.url, half, { adminUrl: url });
    const tooFew = await start(url, ONE, { dangerousRedis: false, skippedChecks: ["failover"] });

    expect(undeclared.store.stalePrimaryWindowMs()).toBe(Infinity);
    expect(all.store.stalePrimaryWindowMs()).toBe(5_000);
    expect(some.store.stalePrimaryWindowMs()).toBe(Infinity);
    expect(some.logged()).toContain("Set COATCHECK_REDIS_MIN_REPLICAS to 2");
    expect(withSentinels.store.stalePrimaryWindowMs()).toBe(5_000);
    expect(tooFew.store.stalePrimaryWindowMs()).toBe(Infinity);
    expect(tooFew.store.health().failedChecks).toEqual(["replicas"]);
  });

  it("must all follow and confirm, even if Redis's readable settings require fewer", async () => {
    const server = await deployment.startRedis({
      config: {
        "min-replicas-to-write": "1",
        "min-replicas-max-lag": "30",
      },
    });
    const [promoted] = await Promise.all([
      deployment.startRedis({ replicaOf: server }),
      deployment.startRedis({ replicaOf: server }),
    ]);
    const patient = await start(server.url, { ...TWO, maxLagMs: 60_000 });
    const strict = await start(
      server.url,
      { ...TWO, maxLagMs: 1_000 },
      { commandTimeoutMs: 1_000 },
    );
    const world = await World.join(patient.harness);
    expect(await patient.store.replicate([await revokeOne(world)], 20_000)).toBe("replicated");
    await eventually(async () => await strict.store.log.pull(0, undefined, 1));

    await promoted.admin.replicaof("NO", "ONE");

    expect(await patient.store.replicate([await revokeOne(world)], 500)).toBe("pending");
    // Another instance may be unable to read Redis's shorter lag.
    expect(patient.store.stalePrimaryWindowMs()).toBe(62_000);
    await eventually(
      async () => {
        await expect(strict.store.log.pull(0, undefined, 1)).rejects.toThrow("NOREPLICAS");
        return true;
      },
      { timeoutMs: 25_000 },
    );
  });

  it("lose their bound for good once an extra replica starts to synchronize", async () => {
    const server = await deployment.startRedis({
      config: { ...NO_CONFIG, "repl-diskless-sync-delay": "600" },
    });
    const { harness, store, logged } = await start(server.url, SINGLE);
    const revision = await revokeOne(await World.join(harness));
    expect(store.stalePrimaryWindowMs()).toBe(0);

    // The periodic check never runs, because the store's clock stands still.
    const extra = await deployment.startRedis({
      config: { replicaof: `127.0.0.1 ${server.port}` },
    });
    await eventually(() => store.health().failedChecks.includes("replicas"), {
      timeoutMs: 30_000,
    });
    await extra.kill();
    await eventually(async () => (await server.admin.info()).includes("connected_slaves:0"));

    expect(await store.replicate([revision], 100)).toBe("pending");
    expect(store.stalePrimaryWindowMs()).toBe(Infinity);
    expect(logged()).toContain("COATCHECK_REDIS_REPLICAS is 0, but a primary was seen with 1");
  });

  it("lose their bound in the wait that first sees an extra replica", async () => {
    const server = await deployment.startRedis({ config: NO_CONFIG });
    const revision = await revokeOne(
      await World.join((await start(server.url, undefined, { namespace: "cc:" })).harness),
    );
    // This store has run no script, so it sends no probes.
    const { store } = await start(server.url, SINGLE, { namespace: "cc:" });
    await deployment.startRedis({ replicaOf: server });

    expect(await store.replicate([revision], 20_000)).toBe("replicated");
    expect(store.stalePrimaryWindowMs()).toBe(Infinity);
  });

  it("fail the check while one is frozen, without blocking a start or changing the bound", async () => {
    const server = await deployment.startRedis({ config: NO_CONFIG });
    const replica = await deployment.startRedis({ replicaOf: server });
    const replicas = { ...ONE, maxLagMs: 1_000 };
    replica.pause();
    await eventually(async () => /lag=(?:[2-9]|\d\d)/.test(await server.admin.info("replication")));

    const { url } = server;
    const findings = await inspectRedis({ url, namespace: "cc:", clock: systemClock, replicas });
    const { store } = await start(url, replicas, { dangerousRedis: false });

    expect(findings.find(({ check }) => check === "replicas")).toMatchObject({
      level: "refuse",
      detail: expect.stringContaining("silent for more than COATCHECK_REDIS_MAX_LAG: 1") as string,
    });
    expect(store.health().failedChecks).toContain("replicas");
    expect(store.stalePrimaryWindowMs()).toBe(3_000);
  });

  it("are proven for each primary of a cluster", async () => {
    const cluster = await deployment.startRedis({
      topology: "cluster",
      config: NO_CONFIG,
      replicas: 1,
    });
    const [{ admin: first, url: adminUrl }] = cluster.servers;
    const { harness, store, logged } = await start(cluster.url, ONE, {
      adminUrl,
      commandTimeoutMs: 1_000,
    });

    await Promise.all(
      Array.from({ length: PARTITION_COUNT }, async (_, partition) => {
        const hasReplica = (await first.cluster("KEYSLOT", harness.keys.head(partition))) <= 5_460;
        await eventually(async () => {
          const outcome = await store.log
            .pull(partition, undefined, 1)
            .then(() => "served", String);
          return outcome.includes(hasReplica ? "served" : "NOREPLICAS");
        });
      }),
    );

    expect(store.stalePrimaryWindowMs()).toBe(5_000);
    expect(logged()).toContain(
      "too few follow this primary (Redis replicas online: 0, required: 1)",
    );
  });
});

describe("a declared temporary Redis replica", () => {
  const MAINTAINED = { ...ONE, maxLagMs: 1_000, temporary: 1 };

  async function untilPull({ store }: Awaited<ReturnType<typeof start>>, outcome: string) {
    await eventually(async () =>
      (await store.log.pull(0, undefined, 1).then(() => "served", String)).includes(outcome),
    );
  }

  it.each([0, 1])("must give proofs while it is attached beside %i others", async (total) => {
    const server = await deployment.startRedis({ config: NO_CONFIG });
    if (total > 0) await deployment.startRedis({ replicaOf: server });
    const started = await start(
      server.url,
      { ...MAINTAINED, total, required: total },
      { commandTimeoutMs: 1_000 },
    );
    const { store } = started;
    await untilPull(started, "served");
    const world = await World.join(started.harness);
    const temporary = await deployment.startRedis({ replicaOf: server });
    expect(await store.replicate([await revokeOne(world)], 20_000)).toBe("replicated");

    temporary.pause();
    expect(await store.replicate([await revokeOne(world)], 200)).toBe("pending");
    await untilPull(started, "NOREPLICAS");
    await temporary.kill();

    await untilPull(started, "served");
    expect(await server.admin.info("replication")).toContain(`connected_slaves:${total}`);
    expect(await store.replicate([await revokeOne(world)], 20_000)).toBe(
      total === 0 ? "alone" : "replicated",
    );
    expect(store.stalePrimaryWindowMs()).toBe(3_000);
  });

  it("is not required while it synchronizes, and a second one withdraws the bound", async () => {
    const server = await deployment.startRedis();
    await deployment.startRedis({ replicaOf: server });
    await server.admin.config("SET", "repl-diskless-sync-delay", "600");
    await deployment.startRedis({ config: { replicaof: `127.0.0.1 ${server.port}` } });
    await eventually(async () => (await server.admin.info()).includes("connected_slaves:2"));

    const started = await start(server.url, MAINTAINED, { commandTimeoutMs: 1_000 });
    await untilPull(started, "served");
    expect(started.store.stalePrimaryWindowMs()).toBe(3_000);

    await deployment.startRedis({ config: { replicaof: `127.0.0.1 ${server.port}` } });
    await eventually(() => started.logged().includes("1 temporary, but a primary was seen with 3"));
    expect(started.store.stalePrimaryWindowMs()).toBe(Infinity);
  });
});

describe("a shortage of Redis replicas", () => {
  it("stops counting as a failed check long before the next regular check", async () => {
    const server = await deployment.startRedis({ config: { "min-replicas-to-write": "1" } });
    const { store } = await startStore({ url: server.url });
    await eventually(() => store.health().failedChecks.includes("replicas"));

    await deployment.startRedis({ replicaOf: server });

    await eventually(() => !store.health().failedChecks.includes("replicas"), {
      timeoutMs: 25_000,
    });
    expect(store.stalePrimaryWindowMs()).toBe(12_000);
  });
});

describe("a declared single node", () => {
  it("ignores a backup with redis-cli --rdb, whose backlog counts without the declaration", async () => {
    // The delay lets several probes see the running backup.
    const server = await deployment.startRedis({ config: { "repl-diskless-sync-delay": "2" } });
    const declared = await start(server.url, SINGLE);
    const world = await World.join(declared.harness);
    await world.head();

    await promisify(execFile)("redis-cli", [
      "-p",
      String(server.port),
      "--rdb",
      join(server.folder, "backup.rdb"),
    ]);
    const { namespace } = declared.harness;
    const later = await start(server.url, SINGLE, { namespace });
    const undeclared = await start(server.url, undefined, { namespace });
    const revision = await revokeOne(world);

    expect(await server.admin.info("replication")).toContain("repl_backlog_active:1");
    for (const { store } of [declared, later]) {
      expect(await store.replicate([revision], 20_000)).toBe("alone");
      expect(store.stalePrimaryWindowMs()).toBe(0);
    }
    expect(await undeclared.store.replicate([revision], 100)).toBe("pending");
    expect(undeclared.store.stalePrimaryWindowMs()).toBe(Infinity);
  });

  it("has no bound if it was promoted, because its old primary may still respond", async () => {
    const promoted = await deployment.startRedis({ replicaOf: await deployment.startRedis() });
    await promoted.admin.replicaof("NO", "ONE");

    const { store, logged } = await start(promoted.url, SINGLE);

    expect(store.stalePrimaryWindowMs()).toBe(Infinity);
    expect(logged()).toContain("this node took over another primary's data");
  });
});
