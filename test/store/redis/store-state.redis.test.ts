// Checks that the store logs one line, with the reason, each time Redis's availability changes.

import { PARTITION_COUNT } from "#server/session/partition.ts";
import type { RedisStoreOptions } from "#server/store/redis/redis-store.ts";
import type { Store } from "#server/store/store.ts";
import { Redis } from "ioredis";
import { describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { type Child, startChild } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";
import type { RedisConfig } from "../../kit/redis/redis-server.ts";
import { type RedisServer, withLogin } from "../../kit/redis/start-redis.ts";
import { CollectedLog } from "../../kit/telemetry/collected-log.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ManualClock } from "../../kit/time/manual-clock.ts";
import { createStore } from "./fixtures.ts";

/** Enables snapshots, because the store would log a warning about a Redis without persistence. */
const SNAPSHOTS = { save: "900 1" };
const TOPOLOGIES = ["single", "cluster", "sentinel"] as const;

async function startServer(config: RedisConfig = {}): Promise<RedisServer> {
  return await deployment.startRedis({ config: { ...SNAPSHOTS, ...config } });
}

/** Starts a topology that has one server with data. */
async function startTopology(topology: (typeof TOPOLOGIES)[number], config: RedisConfig = {}) {
  const { url, servers } = await deployment.startRedis({ topology, config, primaries: 1 });
  return { server: servers[0], url: (login = "") => withLogin(url, login) };
}

/** A store with a collected log. Tests read all of its partitions, as an authority does. */
class WatchedStore {
  readonly clock = new ManualClock();
  readonly log = new CollectedLog();
  readonly store: Store;

  constructor(url: string, options: Partial<RedisStoreOptions> = {}) {
    const { clock, log } = this;
    this.store = createStore(url, { clock, log, reapIntervalMs: 0, ...options });
  }

  /** The reason in each log line about Redis's availability, or "available" if Redis is available. */
  get reasons(): readonly unknown[] {
    return this.log.entries
      .filter(({ fields }) => "reason" in fields || "afterMs" in fields)
      .map(({ fields }) => fields["reason"] ?? "available");
  }

  /** Reads every partition repeatedly until at least `lines` availability lines are logged. */
  async readUntil(lines: number): Promise<void> {
    await eventually(async () => {
      await this.readAll();
      return this.reasons.length >= lines;
    });
  }

  async readAll(): Promise<void> {
    const partitions = Array.from({ length: PARTITION_COUNT }, (_, partition) => partition);
    await Promise.all(
      partitions.map(
        async (partition) =>
          await this.store.log.pull(partition, undefined, 1).catch(() => undefined),
      ),
    );
  }
}

describe("the store's logging of Redis availability", () => {
  it("logs why Redis became unreachable, and how long it took to return", async () => {
    const server = await startServer();
    const watched = new WatchedStore(server.url);
    await watched.store.start();
    await watched.readUntil(1);

    await server.kill();
    await eventually(() => watched.reasons.includes("ECONNREFUSED"));
    watched.clock.advance(21_000);
    await server.start();
    await eventually(async () => {
      await watched.readAll();
      return watched.reasons.at(-1) === "available";
    });

    expect(watched.reasons).toEqual(["available", "ECONNREFUSED", "available"]);
    expect(watched.log.entries.at(-1)).toMatchObject({
      level: "info",
      fields: { afterMs: 21_000 },
      message: "Redis is available for all partitions",
    });
  });

  it("eventually logs the current state, even after repeated outages hit the log's rate limit", async () => {
    const server = await startServer();
    const watched = new WatchedStore(server.url);
    await watched.store.start();
    await watched.readUntil(1);

    for (let round = 0; round < 3; round += 1) {
      await server.kill();
      await eventually(() => !watched.store.health().isConnected);
      await server.start();
      await eventually(async () => {
        await watched.readAll();
        return watched.store.health().openPartitions === PARTITION_COUNT;
      });
    }
    expect(watched.reasons).toHaveLength(5);
    watched.clock.advance(15_000);

    expect(watched.reasons).toHaveLength(6);
    expect(watched.reasons.at(-1)).toBe("available");
  });

  describe.each(TOPOLOGIES)("with Redis deployed as %s", (kind) => {
    it.each([
      ["WRONGPASS", ":hunter3"],
      ["NOAUTH", ""],
    ])("logs %s once at startup, and never the password", async (reason, login) => {
      const redis = await startTopology(kind, { ...SNAPSHOTS, requirepass: "hunter2" });
      const watched = new WatchedStore(redis.url(login));

      await watched.store.start();
      await watched.readUntil(1);
      for (let round = 0; round < 5; round += 1) await watched.readAll();

      expect(watched.reasons).toEqual([reason]);
      expect(JSON.stringify(watched.log.entries)).not.toMatch(/hunter/);
    });

    it("logs ECONNREFUSED once while Redis is down", async () => {
      const redis = await startTopology(kind, SNAPSHOTS);
      const watched = new WatchedStore(redis.url());
      await watched.store.start();
      await watched.readUntil(1);

      await redis.server.kill();
      await watched.readUntil(2);
      for (let round = 0; round < 5; round += 1) await watched.readAll();
      await redis.server.start();
      await eventually(async () => {
        await watched.readAll();
        return watched.reasons.length > 2 && watched.reasons.at(-1) === "available";
      });

      // A cluster node may briefly reply CLUSTERDOWN after it starts.
      const reasons = watched.reasons.filter((reason) => reason !== "CLUSTERDOWN");
      expect(reasons).toEqual(["available", "ECONNREFUSED", "available"]);
    });

    it("logs NOPERM once, and names the command that the Redis user may not run", async () => {
      const redis = await startTopology(kind, SNAPSHOTS);
      const { admin } = redis.server;
      await admin.call("ACL", "SETUSER", "rt", "on", ">p", "~*", "&*", "+@all", "-hset");
      const watched = new WatchedStore(redis.url("rt:p"));

      await watched.store.start();
      await watched.readUntil(1);
      for (let round = 0; round < 5; round += 1) await watched.readAll();
      await admin.call("ACL", "SETUSER", "rt", "+hset");
      await watched.readUntil(2);

      expect(watched.reasons).toEqual(["NOPERM", "available"]);
      const denied = watched.log.entries.flatMap(({ fields }) => fields["denied"] ?? []);
      expect(denied).toEqual(["HSET"]);
    });
  });

  it("logs READONLY once if the primary becomes a Redis replica, however many requests fail", async () => {
    const [primary, server] = await Promise.all([startServer(), startServer()]);
    const { admin } = server;
    const warnings: unknown[] = [];
    process.on("warning", (warning) => warnings.push(warning));
    const watched = new WatchedStore(server.url);
    await watched.store.start();
    await watched.readUntil(1);

    await admin.replicaof("127.0.0.1", primary.port);
    await watched.readUntil(2);
    for (let round = 0; round < 5; round += 1) await watched.readAll();
    await admin.replicaof("NO", "ONE");
    await watched.readUntil(3);

    expect(watched.reasons).toEqual(["available", "READONLY", "available"]);
    expect(warnings).toEqual([]);
  });

  it("logs LOADING while Redis loads its data", async () => {
    const server = await startServer({ "enable-debug-command": "yes" });
    const { admin } = server;
    const watched = new WatchedStore(server.url);
    await watched.store.start();
    await watched.readUntil(1);
    // Slow down loading, so that it lasts until the test resets key-load-delay below.
    await admin.call("DEBUG", "POPULATE", "20000");
    await admin.config("SET", "key-load-delay", "1500");
    await admin.save();
    await admin.config("SET", "loading-process-events-interval-bytes", "1024");

    const reloading = admin.call("DEBUG", "RELOAD", "NOSAVE").catch(() => undefined);
    await eventually(async () => {
      await watched.readAll();
      return watched.reasons.includes("LOADING");
    });
    const late = new WatchedStore(server.url);
    await late.store.start();
    await late.readAll();
    expect(late.reasons).toEqual(["LOADING"]);
    const second = new Redis(server.url, { enableReadyCheck: false });
    await second.config("SET", "key-load-delay", "0");
    second.disconnect();
    await reloading;
    await watched.readUntil(watched.reasons.length + 1);

    expect(watched.reasons.at(-1)).toBe("available");
  });

  it("logs TIMEOUT if Redis is frozen", async () => {
    const server = await startServer();
    const watched = new WatchedStore(server.url, { commandTimeoutMs: 100 });
    await watched.store.start();
    await watched.readUntil(1);

    server.pause();
    await watched.readUntil(2);
    server.resume();

    expect(watched.reasons[1]).toBe("TIMEOUT");
  });

  it("logs OOM while Redis rejects writes at its memory limit", async () => {
    const server = await startServer();
    const watched = new WatchedStore(server.url);
    await watched.store.start();
    await watched.readUntil(1);
    const { admin } = server;
    await admin.config("SET", "maxmemory", "1");

    await expect(watched.store.audit.appendDenied(0, [])).rejects.toThrow(/memory limit/);
    await watched.readAll();
    await admin.config("SET", "maxmemory", "0");
    await watched.store.audit.appendDenied(0, []);

    expect(watched.reasons).toEqual(["available", "OOM", "available"]);
  });

  it.each([
    ["redis+cluster", "ECONNREFUSED", ""],
    ["redis+sentinel", "NO_SENTINEL", "/main"],
  ])(
    "with a %s URL logs only %s if nothing listens at the address",
    async (scheme, reason, name) => {
      const watched = new WatchedStore(`${scheme}://127.0.0.1:${await freePort()}${name}`);

      await watched.store.start();
      await watched.readAll();

      expect(watched.reasons).toEqual([reason]);
    },
  );
});

describe("the stderr output of an authority", () => {
  function startAuthority(redisUrl: string): Child {
    return deployment.startChild("server/src/main.ts", {
      env: {
        COATCHECK_LISTEN: "127.0.0.1:0",
        COATCHECK_REDIS_URL: redisUrl,
        COATCHECK_DANGEROUS_REDIS: "1",
      },
    });
  }

  /** Stops an authority, and parses each line of its stderr as a JSON log entry. */
  async function entriesOf(child: Child): Promise<readonly Readonly<Record<string, unknown>>[]> {
    await child.kill("SIGTERM");
    return child.stderr
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line) as Readonly<Record<string, unknown>>);
  }

  it.each(TOPOLOGIES)(
    "has only JSON log lines while Redis (%s) rejects the password, stops and restarts",
    async (kind) => {
      const redis = await startTopology(kind, { requirepass: "hunter2" });
      const child = startAuthority(redis.url(":hunter2"));
      await child.waitForLine(/listens on/);
      await eventually(() => child.stderr.includes("Redis is available for all partitions"));

      const { admin } = redis.server;
      await admin.config("SET", "requirepass", "hunter4");
      await admin.call("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes");
      await eventually(() => child.stderr.includes('"WRONGPASS"'));
      await redis.server.kill();
      await eventually(() => child.stderr.includes('"ECONNREFUSED"'));
      await redis.server.start();
      await eventually(
        () => child.stderr.split("Redis is available for all partitions").length > 2,
      );

      const entries = await entriesOf(child);
      expect(entries.map(({ msg }) => msg)).not.toContainEqual(expect.stringMatching(/a library/));
      expect(child.stderr).not.toMatch(/hunter/);
    },
  );

  it("has only JSON log lines if Node emits a warning, and omits the warning's text", async () => {
    // The secret is split in two, because this program's source is also its file name (a data:
    // URL), which appears in the warning's stack trace.
    const warn = "process.on('SIGUSR2',()=>process.emitWarning('hunt'+'er5'))";
    const child = startChild("server/src/main.ts", {
      env: { COATCHECK_LISTEN: "127.0.0.1:0" },
      nodeArgs: [`--import=data:text/javascript,${warn}`],
    });
    await child.waitForLine(/listens on/);

    process.kill(child.pid, "SIGUSR2");
    await eventually(() => child.stderr.includes("Node gave a warning"));

    const entries = await entriesOf(child);
    expect(entries.length).toBeGreaterThan(0);
    expect(child.stderr).not.toMatch(/hunter/);
  });

  it("has only JSON log lines if the Redis driver warns that Redis needs no password", async () => {
    const redis = await startTopology("cluster");
    const child = startAuthority(redis.url(":hunter3"));
    await child.waitForLine(/listens on/);

    const entries = await entriesOf(child);

    const msg: unknown = expect.stringContaining("Redis asks for no password");
    expect(entries).toContainEqual(expect.objectContaining({ level: "warn", msg }));
    expect(child.stderr).not.toMatch(/hunter/);
  });
});
