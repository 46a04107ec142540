// Redis only: URL parsing, the translation of Redis errors, and the reaper's timer.

import { inspect } from "node:util";

import { toStoreError } from "#server/store/redis/connection/redis-error.ts";
import { parseRedisUrl } from "#server/store/redis/connection/redis-url.ts";
import { StoreFullError, StoreUnavailableError } from "#server/store/store-error.ts";
import { describe, expect, it } from "vitest";

import { startChild } from "../../kit/process/child.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ManualClock } from "../../kit/time/manual-clock.ts";
import { PARTITION, START_MS } from "../contract/world.ts";
import { openWorld, startHarness } from "./fixtures.ts";

describe("a Redis URL", () => {
  it.each([
    ["redis://localhost", { kind: "single", hosts: [{ host: "localhost", port: 6379 }] }],
    ["redis://127.0.0.1:7000/3", { hosts: [{ host: "127.0.0.1", port: 7000 }], database: 3 }],
    ["rediss://r", { tls: true }],
    ["redis://:p%40ss@r", { username: undefined, password: "p@ss" }],
    ["redis://user:a:b@r", { username: "user", password: "a:b" }],
    ["redis://[::1]:7000", { hosts: [{ host: "::1", port: 7000 }] }],
    [
      "redis+sentinel://a,b:26380/main",
      {
        kind: "sentinel",
        name: "main",
        hosts: [
          { host: "a", port: 26379 },
          { host: "b", port: 26380 },
        ],
      },
    ],
    ["rediss+cluster://a:1,b:2", { kind: "cluster", tls: true }],
    // ioredis reads a cluster's port 0 as 6379.
    ["redis+cluster://a:99999,b:0", { kind: "cluster" }],
  ])("%s is parsed", (url, expected) => {
    expect(parseRedisUrl(url)).toMatchObject(expected);
  });

  it.each([
    "http://secret@host",
    "redis://secret@",
    "redis://secret@host:port",
    "redis://secret@host:65536",
    "redis://secret@a:99999,b:2",
    "redis+cluster://secret@a:70000,b:99999",
    "redis://secret@host/name",
    "redis+sentinel://secret@host",
    "redis+other://secret@host",
    "redis://:secret%@host",
    "",
  ])("%j is refused without being shown, INC-15", (url) => {
    let refusal: unknown;
    try {
      parseRedisUrl(url);
    } catch (error) {
      refusal = error;
    }

    expect(inspect(refusal)).toContain("Cannot read the Redis URL");
    expect(inspect(refusal)).not.toContain("secret");
  });

  it("ends the authority with exit code 2 if it is unreadable", async () => {
    const env = { COATCHECK_LISTEN: "127.0.0.1:0", COATCHECK_REDIS_URL: "redis://127.0.0.1:port" };
    const child = startChild("server/src/main.ts", { env });

    expect(await child.exited).toMatchObject({ code: 2 });
    expect(child.stderr).toContain("Cannot read the Redis URL");
  });
});

/** Creates an error as ioredis does. */
function replyError(message: string): Error {
  return Object.assign(new Error(message), { name: "ReplyError" });
}

describe("a failure of Redis", () => {
  it.each([
    ["MISCONF Redis is configured to save RDB snapshots", "no"],
    ["READONLY You can't write against a read only replica.", "no"],
    ["LOADING Redis is loading the dataset in memory", "no"],
    ["NOREPLICAS Not enough good replicas to write.", "no"],
    ["NOSCRIPT No matching script.", "no"],
    ["MOVED 3999 127.0.0.1:6381", "no"],
    ["CLOSED the partition has no generation", "no"],
    ["ERR user_script:1: anything", "unknown"],
    ["WRONGTYPE Operation against a key", "unknown"],
  ])("%s applied: %s", (message, applied) => {
    expect(toStoreError("try", replyError(message))).toMatchObject({
      name: "StoreUnavailableError",
      applied,
    });
  });

  it.each([
    ["Command timed out", "unknown"],
    ["Connection is closed.", "unknown"],
    ["Stream isn't writeable and enableOfflineQueue options is false", "no"],
    ["anything else", "unknown"],
  ])("of the connection, %s, applied: %s", (message, applied) => {
    expect(toStoreError("try", new Error(message))).toMatchObject({ applied });
  });

  it.each([
    ["ReplyError: TRYAGAIN Multiple keys request during rehashing of slot", "no"],
    ["ReplyError: ASK 866 127.0.0.1:7001", "no"],
    ["ReplyError: MOVED 866 127.0.0.1:7001", "no"],
    ["ReplyError: CLUSTERDOWN Hash slot not served", "no"],
    ["ReplyError: ERR Script attempted to access a non local key in a cluster node", "no"],
    ["Error: Command timed out", "unknown"],
    ["Error: Connection is closed.", "unknown"],
  ])("of a cluster, whose driver follows no redirection: %s, applied: %s", (message, applied) => {
    const error = new Error(`Too many Cluster redirections. Last error: ${message}`);

    expect(toStoreError("try", error)).toMatchObject({ applied });
  });

  it("at the memory limit is a full store", () => {
    expect(toStoreError("try", replyError("OOM allow-oom flag is not set"))).toBeInstanceOf(
      StoreFullError,
    );
  });

  it("is translated without the command's arguments", () => {
    const error = Object.assign(replyError("ERR of canary"), {
      command: { name: "evalsha", args: ["canary"] },
    });

    expect(inspect(toStoreError("try", error), { depth: 10, showHidden: true })).not.toContain(
      "canary",
    );
  });
});

describe("a store that was closed", () => {
  it("fails every call, and leaves no timer", async () => {
    const clock = new ManualClock();
    const harness = await startHarness(undefined, { clock, reapIntervalMs: 1_000 });
    // These are the timers of the reaper, the sweeper and, after its first check, the redundancy monitor.
    await eventually(() => clock.timerCount >= 3);
    expect(clock.timerCount).toBe(3);

    await harness.store.close();

    expect(clock.timerCount).toBe(0);
    await expect(harness.store.log.pull(PARTITION, undefined, 1)).rejects.toBeInstanceOf(
      StoreUnavailableError,
    );
  });
});

describe("the reaper's timer", () => {
  it("deletes ended sessions, round after round", async () => {
    const clock = new ManualClock();
    const { harness, world } = await openWorld(undefined, { clock, reapIntervalMs: 1_000 });
    const session = await world.create({ policy: { retentionMs: 1_000 } });
    await world.revoke(session);
    expect(await world.state(session)).toBe("revoked");

    await harness.setNow(PARTITION, START_MS + 1_000);
    await eventually(async () => {
      clock.advance(1_300);
      return (await world.state(session)) === "gone";
    });

    // Once their rounds have ended, the reaper, the sweeper and the redundancy monitor have one timer each.
    await eventually(() => clock.timerCount >= 3);
    expect(clock.timerCount).toBe(3);
  });
});
