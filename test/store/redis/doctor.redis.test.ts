// Runs the doctor against Redis servers that vary each setting that it checks.

import { systemClock } from "#server/base/clock.ts";
import { InspectionError } from "#server/store/redis/connection/with-client.ts";
import type { Finding } from "#server/store/redis/doctor/finding.ts";
import { inspectRedis } from "#server/store/redis/doctor/inspect-redis.ts";
import { createKeySpace } from "#server/store/redis/scripts/keys.ts";
import type { Redis } from "ioredis";
import { describe, expect, inject, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { runCli } from "../../kit/process/run-cli.ts";
import { withoutCommands } from "../../kit/redis/provider-rewrites.ts";
import type { RedisServer } from "../../kit/redis/start-redis.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { PARTITION } from "../contract/world.ts";
import { openWorld } from "./fixtures.ts";

const url = inject("redisUrl");

const AUDIT = { method: "coatcheck.v1.SessionService/CreateSession", caller: "login" };
const GOOD = { appendonly: "yes", maxmemory: "64mb" };

async function start(config: Readonly<Record<string, string>> = {}): Promise<RedisServer> {
  return await deployment.startRedis({ config: { ...GOOD, ...config } });
}

async function inspect(target: string, prefix = "cc:"): Promise<readonly Finding[]> {
  return await inspectRedis({ url: target, namespace: prefix, clock: systemClock });
}

/** Lists the findings whose level is not "ok", each formatted as "<level> <check>". */
async function problems(target: string, prefix?: string): Promise<readonly string[]> {
  const findings = await inspect(target, prefix);
  return findings.filter(({ level }) => level !== "ok").map((one) => `${one.level} ${one.check}`);
}

/** Lists the warnings and refusals for a local redis-server that has the `GOOD` settings. */
async function baseline(): Promise<readonly string[]> {
  return await problems((await start()).url);
}

describe("the doctor's checks (S-36 to S-38)", () => {
  it("refuse nothing if Redis is configured correctly", async () => {
    expect(await baseline()).not.toContainEqual(expect.stringMatching(/^refuse/));
  });

  it.each([
    ["refuse eviction-policy", { "maxmemory-policy": "allkeys-lru" }],
    ["refuse eviction-policy", { "maxmemory-policy": "volatile-ttl" }],
    ["refuse persistence", { appendonly: "no", save: "" }],
    ["refuse persistence", { appendonly: "no", save: "60 1000" }],
    ["warn persistence", { appendfsync: "no" }],
    ["warn maxmemory", { maxmemory: "0" }],
    ["warn listpack", { "hash-max-listpack-value": "64" }],
    ["warn debug-command", { "enable-debug-command": "local" }],
  ])("add only the finding '%s' if the Redis configuration has %j", async (problem, config) => {
    const baselineProblems = await baseline();

    const found = await problems((await start(config)).url);

    expect(found.filter((one) => !baselineProblems.includes(one))).toEqual([problem]);
  });

  it("explain the risk and the fix if maxmemory is not set", async () => {
    const server = await start({ maxmemory: "0" });

    expect(await inspect(server.url)).toContainEqual({
      check: "maxmemory",
      level: "warn",
      detail:
        "maxmemory is 0 (no limit), so the operating system may kill Redis when memory runs " +
        "out. Run CONFIG SET maxmemory <bytes>, then CONFIG REWRITE",
    });
  });

  it("warn if the time stored in a partition is ahead of the Redis clock", async () => {
    const server = await start();
    await server.admin.hset(createKeySpace("ahead:").head(3), "now", Date.now() + 3_600_000);

    expect(await problems(server.url, "ahead:")).toContain("warn time");
    expect(await problems(server.url)).not.toContain("warn time");
  });

  it("warn about the default Redis user, but not about a named user", async () => {
    const server = await start();
    await server.admin.call("ACL", "SETUSER", "rt", "on", ">secret", "~*", "&*", "+@all");

    expect(await problems(server.url)).toContain("warn user");
    expect(await problems(`redis://rt:secret@127.0.0.1:${server.port}`)).not.toContain("warn user");
  });

  it("warn about the settings that they cannot read if the Redis user may not run CONFIG", async () => {
    const server = await start({ appendonly: "no" });
    await server.admin.call(
      "ACL",
      "SETUSER",
      "rt",
      "on",
      ">secret",
      "~*",
      "&*",
      "+@all",
      "-config",
    );

    expect(await problems(`redis://rt:secret@127.0.0.1:${server.port}`)).toEqual(
      expect.arrayContaining(["warn persistence", "warn listpack", "warn debug-command"]),
    );
    await server.close();
    const durable = await start();
    await durable.admin.call(
      "ACL",
      "SETUSER",
      "rt",
      "on",
      ">secret",
      "~*",
      "&*",
      "+@all",
      "-config",
    );
    expect(await problems(`redis://rt:secret@127.0.0.1:${durable.port}`)).toContain(
      "warn persistence",
    );
  });

  it("connect as a user whose password needs URL escapes", async () => {
    const password = "p@ss:w/rd#%?";
    const server = await start();
    await server.admin.call("ACL", "SETUSER", "rt", "on", `>${password}`, "~*", "&*", "+@all");
    const target = `redis://rt:${encodeURIComponent(password)}@127.0.0.1:${server.port}`;

    expect(await inspect(target)).toContainEqual({
      check: "user",
      level: "ok",
      detail: "connected as the user rt",
    });
  });

  it("fail with Redis's error code if authentication fails", async () => {
    const server = await start({ requirepass: "hunter2" });

    await expect(inspect(`redis://127.0.0.1:${server.port}`)).rejects.toThrow(
      "Cannot inspect Redis (NOAUTH): Redis requires a password, but none is configured",
    );
    await expect(inspect(`redis://:hunter3@127.0.0.1:${server.port}`)).rejects.toThrow(
      "Cannot inspect Redis (WRONGPASS): Redis rejected the user name or password",
    );
  });

  it("fail instead of hanging if Redis is frozen but its port still accepts connections", async () => {
    const server = await start();
    server.pause();

    await expect(inspect(server.url)).rejects.toThrow(InspectionError);
  });

  it("refuse a Redis replica, and warn about a primary without min-replicas-to-write", async () => {
    const primary = await start();
    const replica = await deployment.startRedis({ config: GOOD, replicaOf: primary });

    expect(await problems(replica.url)).toContain("refuse role");
    expect(await inspect(primary.url)).toContainEqual({
      check: "replicas",
      level: "warn",
      detail: expect.stringMatching(
        /replicas: 1\).* CONFIG SET min-replicas-to-write 1,/,
      ) as string,
    });
  });

  it("refuse a primary whose required Redis replica is frozen, and then dead", async () => {
    const server = await deployment.startRedis({
      config: {
        "min-replicas-to-write": "1",
        "min-replicas-max-lag": "1",
      },
    });
    const replica = await deployment.startRedis({ replicaOf: server });
    async function untilRefused(connected: number): Promise<Finding> {
      return await eventually(async () =>
        (await inspect(server.url)).find(
          ({ level, detail }) => level === "refuse" && detail.includes(`(connected: ${connected},`),
        ),
      );
    }

    replica.pause();
    const frozen = await untilRefused(1).finally(() => replica.kill());
    const dead = await untilRefused(0);

    for (const { check, detail } of [frozen, dead]) {
      expect(check).toBe("replicas");
      expect(detail).toMatch(/^min-replicas-to-write is 1, .*max-lag: 0\).* NOREPLICAS/);
    }
  });

  it("refuse a primary without its required Redis replica, even if CONFIG is denied", async () => {
    const server = await deployment.startRedis({
      config: {
        ...withoutCommands("CONFIG"),
        "min-replicas-to-write": "1",
      },
    });

    expect(await problems(server.url)).toContain("refuse replicas");
  });

  it("do not expect a Redis replica to have replicas of its own", async () => {
    const server = await deployment.startRedis({ replicaOf: await deployment.startRedis() });
    await server.admin.config("SET", "min-replicas-to-write", "1");

    expect(await problems(server.url)).not.toContain("refuse replicas");
  });

  it("refuse data that was written with a newer schema version", async () => {
    const server = await start();
    await server.admin.hset("cc:{3r}:head", "schema", "2");

    expect(await problems(server.url)).toContain("refuse schema");
  });

  it("warn if the Redis clock is a second off, and refuse it if it is over an hour off", async () => {
    const server = await start();
    const findings = await inspectRedis({
      url: server.url,
      namespace: "cc:",
      clock: { ...systemClock, wallMs: () => systemClock.wallMs() - 1_000 },
    });

    const farOff = await inspectRedis({
      url: server.url,
      namespace: "cc:",
      clock: { ...systemClock, wallMs: () => systemClock.wallMs() + 3_700_000 },
    });

    expect(findings).toContainEqual(expect.objectContaining({ check: "clock", level: "warn" }));
    expect(farOff).toContainEqual({
      check: "clock",
      level: "refuse",
      detail: expect.stringMatching(/is \d{7} ms behind .*limit: 3600000 ms/) as string,
    });
    expect(await problems(server.url)).not.toContainEqual(expect.stringContaining("clock"));
  });

  it("fail without revealing the host or password if Redis is unreachable (INC-15)", async () => {
    const target = `redis://rt:hunter2@127.0.0.1:${await freePort()}`;

    const failing = inspect(target);

    await expect(failing).rejects.toThrow(InspectionError);
    await expect(failing).rejects.not.toThrow(/hunter2|127\.0\.0\.1/);
  });
});

describe("the hash chain of the audit trail (S-45)", () => {
  /**
   * Writes audit entries of two callers to one partition, applies `change` to them, and returns the
   * levels of the doctor's audit-chain findings.
   */
  async function tamper(
    change: (redis: Redis, trail: string, entries: readonly string[]) => Promise<unknown>,
    auditLength = 1_000,
  ): Promise<readonly string[]> {
    const { harness, world } = await openWorld(url, { auditLength });
    for (let at = 0; at < 6; at += 1) {
      await world.setTime(at);
      await world.create({ subject: `u${at}`, audit: { ...AUDIT, caller: `kellner-ß-${at % 2}` } });
    }
    const trail = harness.keys.head(PARTITION).replace(/head$/, "a:audit");
    await change(harness.redis, trail, await harness.redis.zrange(trail, 0, "-1"));
    const found = await inspect(url, harness.namespace);
    return found.filter(({ check }) => check === "audit-chain").map(({ level }) => level);
  }

  /** Replaces an audit entry with another string that has the same score. */
  async function replace(
    redis: Redis,
    trail: string,
    [old = "", text = ""]: string[],
  ): Promise<void> {
    const score = await redis.zscore(trail, old);
    await redis.zrem(trail, old);
    await redis.zadd(trail, score ?? "", text);
  }

  it("is intact if the trail is unmodified, even with non-ASCII callers or evicted entries", async () => {
    expect(await tamper(() => Promise.resolve())).toEqual(["ok"]);
    expect(await tamper(() => Promise.resolve(), 4)).toEqual(["ok"]);
  });

  it("breaks if an entry was removed from the middle", async () => {
    expect(
      await tamper(async (redis, trail, entries) => await redis.zrem(trail, entries[2] ?? "")),
    ).toEqual(["refuse"]);
  });

  it.each([
    ["the newest entry", -1],
    ["the newest entry of one caller", -2],
  ])("breaks if %s was removed", async (_what, position) => {
    expect(
      await tamper(
        async (redis, trail, entries) => await redis.zrem(trail, entries.at(position) ?? ""),
      ),
    ).toEqual(["refuse"]);
  });

  it("breaks if the whole trail was deleted together with its indexes", async () => {
    const afterDeletion = await tamper(async (redis, trail) => {
      await redis.del(trail, ...(await redis.keys(`${trail}:*`)));
    });

    expect(afterDeletion).toEqual(["refuse"]);
  });

  it("breaks if an entry was edited in place", async () => {
    const rewritten = await tamper(async (redis, trail, [, , entry = ""]) => {
      await replace(redis, trail, [entry, entry.replace("CreateSession", "GetSession")]);
    });

    expect(rewritten).toEqual(["refuse"]);
  });

  it("breaks if a forged entry was inserted", async () => {
    const forged = await tamper(async (redis, trail, [, , entry = ""]) => {
      const score = Number(await redis.zscore(trail, entry));
      await redis.zadd(trail, score + 1, `${"0".repeat(40)}${entry.slice(40)}`);
    });

    expect(forged).toEqual(["refuse"]);
  });
});

describe("coatcheck doctor", () => {
  it("prints a table and exits 0 if no check fails, but exits 1 on a warning with --strict", async () => {
    const env = { COATCHECK_REDIS_URL: (await start()).url };

    const [run, strict] = await Promise.all([
      runCli(["doctor"], env),
      runCli(["--json", "doctor", "--strict"], env),
    ]);

    expect(run).toMatchObject({ code: 0, stderr: "" });
    expect(run.stdout).toMatch(/^LEVEL +CHECK +DETAIL/);
    expect(run.stdout).toMatch(/ok +eviction-policy +maxmemory-policy is noeviction/);
    expect(strict.code).toBe(1);
    expect(JSON.parse(strict.stdout)).toContainEqual({
      level: "ok",
      check: "eviction-policy",
      detail: "maxmemory-policy is noeviction",
    });
  });

  it("exits 1 and names the checks that failed", async () => {
    const server = await start({ "maxmemory-policy": "allkeys-lru", appendonly: "no" });

    expect(await runCli(["doctor"], { COATCHECK_REDIS_URL: server.url })).toMatchObject({
      code: 1,
      stderr:
        "Redis failed these checks: eviction-policy, persistence. See the findings for details. " +
        "An instance with these settings refuses to start because of: eviction-policy.\n",
    });
  });

  it("exits 2 for an invalid Redis URL, without printing the password (INC-15)", async () => {
    const run = await runCli(["doctor"], {
      COATCHECK_REDIS_URL: "redis://rt:hunter2@127.0.0.1/nonsense",
    });

    expect(run).toMatchObject({ code: 2, stdout: "" });
    expect(run.stderr).toMatch(/^Cannot read the Redis URL: [^\n]*\n$/);
    expect(run.stderr).not.toContain("hunter2");
  });

  it("exits 3 if Redis is unreachable, without printing the password (INC-15)", async () => {
    const target = `redis://rt:hunter2@127.0.0.1:${await freePort()}`;

    const run = await runCli(["doctor"], { COATCHECK_REDIS_URL: target });

    expect(run).toMatchObject({ code: 3, stdout: "" });
    expect(run.stderr).toBe(
      "Cannot reach Redis (ECONNREFUSED): the connection was refused. Check that Redis is " +
        "running at the configured address\n",
    );
  });
});
