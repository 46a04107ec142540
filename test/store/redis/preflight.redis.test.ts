// Checks that an authority refuses to start on a Redis that fails the preflight check.

import { PARTITION_COUNT } from "#server/session/partition.ts";
import { readNodeState } from "#server/store/redis/doctor/node-state.ts";
import { UnsafeRedisError } from "#server/store/redis/doctor/preflight.ts";
import type { RedisStoreOptions } from "#server/store/redis/redis-store.ts";
import { SCRIPT_NAMES } from "#server/store/redis/scripts/script-loader.ts";
import type { Store } from "#server/store/store.ts";
import { Redis } from "ioredis";
import { beforeAll, describe, expect, it, vi } from "vitest";

import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import type { Child } from "../../kit/process/child.ts";
import type { RedisConfig } from "../../kit/redis/redis-server.ts";
import type { RedisCluster, RedisServer } from "../../kit/redis/start-redis.ts";
import { CollectedLog } from "../../kit/telemetry/collected-log.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ManualClock } from "../../kit/time/manual-clock.ts";
import { createStore } from "./fixtures.ts";

const SAFE = { appendonly: "yes", maxmemory: "64mb" };
const UNSAFE = { "maxmemory-policy": "allkeys-lru", appendonly: "no", save: "" };
const WAIT_OPTIONS = { timeoutMs: 20_000, intervalMs: 50 };
/** A time limit that ends before the periodic check of Redis, which runs every minute. */
const SOON_MS = 50_000;

async function startServer(config: RedisConfig = SAFE): Promise<RedisServer> {
  return await deployment.startRedis({ config });
}

/** Creates a store without starting it, and returns it with its log and its clock. */
function storeOf(
  url: string,
  options: Partial<RedisStoreOptions> = {},
): { readonly store: Store; readonly log: CollectedLog; readonly clock: ManualClock } {
  const log = new CollectedLog();
  const clock = new ManualClock();
  const store = createStore(url, {
    dangerousRedis: false,
    clock,
    log,
    reapIntervalMs: 0,
    ...options,
  });
  return { store, log, clock };
}

/** Joins the warning messages of a log into one string. */
function warnings({ entries }: CollectedLog): string {
  return entries
    .filter(({ level }) => level === "warn")
    .map(({ message }) => message)
    .join("\n");
}

describe("an authority process on an unsafely configured Redis", () => {
  function startAuthority(server: RedisServer, env: Readonly<Record<string, string>> = {}): Child {
    return deployment.startChild("server/src/main.ts", {
      env: { COATCHECK_LISTEN: "127.0.0.1:0", COATCHECK_REDIS_URL: server.url, ...env },
    });
  }

  it("exits with code 4 and prints the doctor's findings, T-22", async () => {
    const child = startAuthority(await startServer(UNSAFE));

    expect(await child.exited).toEqual({ code: 4, signal: null });
    expect(child.stdout).toBe("");
    expect(child.stderr).toContain(
      [
        "Cannot start: this Redis is not safe for storing sessions",
        "  eviction-policy: maxmemory-policy is allkeys-lru, so Redis may evict a revocation " +
          "and make a revoked session valid again. " +
          "Run CONFIG SET maxmemory-policy noeviction, then CONFIG REWRITE",
        "To start anyway and accept the risk, set COATCHECK_REDIS_SKIP_CHECKS=eviction-policy",
      ].join("\n"),
    );
  });

  it("starts with a warning if Redis only lacks persistence", async () => {
    const child = startAuthority(await startServer({ appendonly: "no", save: "" }));

    await child.waitForLine(/listens on/);
    await child.kill("SIGTERM");

    expect(child.stderr).toContain(
      "persistence: appendonly is no and snapshots are off, so a Redis restart loses every session",
    );
  });

  it("starts with a warning if COATCHECK_DANGEROUS_REDIS is set", async () => {
    const child = startAuthority(await startServer(UNSAFE), { COATCHECK_DANGEROUS_REDIS: "1" });

    await child.waitForLine(/listens on/);
    await child.kill("SIGTERM");

    expect(child.stderr).toContain(
      "Redis is not safe for storing sessions: eviction-policy: maxmemory-policy is allkeys-lru",
    );
  });
});

describe("the store's preflight check of Redis", () => {
  it.each([
    ["eviction-policy", { "maxmemory-policy": "volatile-lru" }],
    ["eviction-policy", UNSAFE],
  ])("refuses to start and names only the failed check %s, S-36", async (check, config) => {
    const server = await startServer({ ...SAFE, ...config });

    const refusal = storeOf(server.url).store.start();

    await expect(refusal).rejects.toThrow(UnsafeRedisError);
    await expect(refusal).rejects.toThrow(new RegExp(`^[^\n]+\n  ${check}: [^\n]+\n[^\n]+$`));
  });

  it("keeps reporting a Redis without persistence as unsafe after it has started, S-37", async () => {
    const { store } = storeOf((await startServer({ appendonly: "no", save: "" })).url);

    await store.start();

    expect(store.health().failedChecks).toEqual(["persistence"]);
  });

  it("logs no warning for a safely configured Redis", async () => {
    const { store, log } = storeOf((await startServer()).url);

    await store.start();

    expect(warnings(log)).toBe("");
    expect(store.health().failedChecks).toEqual([]);
  });

  it("accepts a Redis replica, which may soon be promoted to primary", async () => {
    const primary = await startServer();
    const server = await startServer({ ...SAFE, replicaof: `127.0.0.1 ${primary.port}` });
    const { store } = storeOf(server.url);

    await store.start();

    expect(store.health().failedChecks).toEqual([]);
  });

  it("warns of settings that cannot be checked, and starts", async () => {
    const server = await startServer({ appendonly: "no", save: "" });
    await server.admin.call("ACL", "SETUSER", "rt", "on", ">p", "~*", "&*", "+@all", "-config");
    const { store, log } = storeOf(`redis://rt:p@127.0.0.1:${server.port}`);

    await store.start();

    expect(warnings(log).split("; ")).toEqual([
      expect.stringMatching(/^Redis may not be safe for storing sessions: persistence: /),
      "part of its configuration is unknown (CONFIG GET is denied or incomplete). Grant the " +
        "Redis user +config|get, or check with your provider",
    ]);
  });

  it("does not take a lost connection for a denied CONFIG", async () => {
    const node = new Redis((await startServer(SAFE)).url);
    const clock = new ManualClock();
    let readings = 0;
    // The second reading of the clock comes just before CONFIG.
    vi.spyOn(clock, "wallMs").mockImplementation(() => {
      if (++readings === 2) node.disconnect();
      return 0;
    });

    await expect(readNodeState(node, clock)).rejects.toThrow("Connection is closed");
  });

  it("still refuses an unsafe eviction policy that INFO shows if CONFIG is denied", async () => {
    const server = await startServer({ ...SAFE, "maxmemory-policy": "allkeys-lru" });
    await server.admin.call("ACL", "SETUSER", "rt", "on", ">p", "~*", "&*", "+@all", "-config");

    const refusal = storeOf(`redis://rt:p@127.0.0.1:${server.port}`).store.start();

    await expect(refusal).rejects.toThrow(/eviction-policy/);
  });

  it("logs a warning if INFO is denied", async () => {
    const server = await startServer();
    await server.admin.call("ACL", "SETUSER", "rt", "on", ">p", "~*", "&*", "+@all", "-info");
    const { store, log } = storeOf(`redis://rt:p@127.0.0.1:${server.port}`);

    await store.start();

    expect(warnings(log)).toContain(
      "Cannot check whether Redis is safe for storing sessions (NOPERM): the Redis user lacks",
    );
  });

  it("runs again after a reconnect, and then only logs and counts a failure", async () => {
    const server = await startServer();
    const { admin } = server;
    const { store, log } = storeOf(server.url);
    await store.start();

    await admin.config("SET", "maxmemory-policy", "allkeys-lru");
    await admin.call("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes");
    await eventually(() => store.health().failedChecks.length > 0);

    expect(store.health().failedChecks).toEqual(["eviction-policy"]);
    expect(warnings(log)).toContain(
      "Redis is not safe for storing sessions: eviction-policy: maxmemory-policy is allkeys-lru",
    );
    const { head } = await eventually(async () => await store.log.pull(0, undefined, 1));
    expect(head.sequence).toBe(0);
  });

  it("runs later if Redis was unreachable at startup, and holds the store back", async () => {
    const server = await startServer(UNSAFE);
    await server.kill();
    const { store, log } = storeOf(server.url);

    await store.start();
    expect(store.health().failedChecks).toEqual([]);
    await server.start();
    await eventually(() => store.health().failedChecks.length > 0);

    expect(store.health().failedChecks).toEqual(["eviction-policy", "persistence"]);
    expect(warnings(log)).toContain("Redis is not safe for storing sessions");
    await expect(store.log.pull(0, undefined, 1)).rejects.toThrow(/Cannot read the revocation log/);
  });
});

describe("a running store", () => {
  /**
   * Advances the clock in steps, by at most `withinMs` in total, until the store reports exactly
   * `checks` as failed.
   */
  async function untilFailing(
    { store, clock }: Pick<ReturnType<typeof storeOf>, "store" | "clock">,
    checks: readonly string[],
    withinMs = Infinity,
  ): Promise<void> {
    const endMs = clock.monotonicMs() + withinMs;
    await eventually(() => {
      if (clock.monotonicMs() < endMs) clock.advance(1_000);
      expect(store.health().failedChecks).toEqual(checks);
      return true;
    }, WAIT_OPTIONS);
  }

  it("detects an unsafe setting and its fix without reconnecting", async () => {
    const server = await startServer();
    const { admin } = server;
    const watched = storeOf(server.url, { reapIntervalMs: 1_000 });
    await watched.store.start();

    await admin.config("SET", "maxmemory-policy", "allkeys-lru");
    await untilFailing(watched, ["eviction-policy"]);
    watched.clock.advance(200_000);
    await admin.config("SET", "maxmemory-policy", "noeviction");
    await untilFailing(watched, []);

    const logged = watched.log.entries
      .map(({ message }) => message)
      .filter((text) => text.includes("for storing sessions"));
    expect(logged).toEqual([
      expect.stringContaining(
        "Redis is not safe for storing sessions: eviction-policy: maxmemory-policy is allkeys-lru",
      ),
      "Redis now passes the checks for storing sessions safely",
    ]);
  });

  describe("on a cluster", () => {
    const suite = suiteDeployment();
    let cluster: RedisCluster;

    beforeAll(async () => {
      cluster = await suite.startRedis({ topology: "cluster", config: SAFE });
    });

    /**
     * Reads every partition, as an authority does, so that the Redis driver discovers new nodes.
     */
    async function readAll(store: Store): Promise<void> {
      await eventually(async () => {
        for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
          await store.log.pull(partition, undefined, 1);
        }
        return true;
      }, WAIT_OPTIONS);
    }

    it("checks every node at startup, and names the unsafe one", async () => {
      const second = cluster.servers[1]?.admin;
      await second?.config("SET", "maxmemory-policy", "allkeys-lru");

      const refusal = storeOf(cluster.url).store.start();

      await expect(refusal).rejects.toThrow(
        `eviction-policy: 127.0.0.1:${cluster.servers[1]?.port ?? 0}: maxmemory-policy is allkeys-lru`,
      );
      await second?.config("SET", "maxmemory-policy", "noeviction");
    });

    it("checks a node again after a reconnect, and reloads the Lua scripts on it", async () => {
      const second = cluster.servers[1]?.admin;
      const watched = storeOf(cluster.url, { reapIntervalMs: 1_000 });
      await watched.store.start();
      await readAll(watched.store);

      await second?.config("SET", "maxmemory-policy", "allkeys-lru");
      await second?.script("FLUSH");
      await second?.call("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes");
      await readAll(watched.store);
      await untilFailing(watched, ["eviction-policy"], SOON_MS);

      await eventually(async () => {
        const memory = await second?.info("memory");
        expect(memory).toContain(`number_of_cached_scripts:${SCRIPT_NAMES.length}`);
        return true;
      }, WAIT_OPTIONS);
      await second?.config("SET", "maxmemory-policy", "noeviction");
    });

    it("checks a Redis replica when it becomes a primary", async () => {
      const { admin: replica } = await cluster.addReplica({ "maxmemory-policy": "allkeys-lru" });
      const watched = storeOf(cluster.url, { reapIntervalMs: 1_000 });
      await watched.store.start();
      await readAll(watched.store);
      expect(watched.store.health().failedChecks).toEqual([]);

      await replica.cluster("FAILOVER", "TAKEOVER");
      await eventually(async () => (await replica.info("replication")).includes("role:master"));
      await readAll(watched.store);

      await untilFailing(watched, ["eviction-policy"], SOON_MS);
    });
  });
});
