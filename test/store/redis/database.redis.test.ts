// Checks that every Redis command runs in the database that the URL names.

import { once } from "node:events";

import { systemClock } from "#server/base/clock.ts";
import { PARTITION_COUNT } from "#server/session/partition.ts";
import { createPlainClient } from "#server/store/redis/connection/create-client.ts";
import { parseRedisUrl } from "#server/store/redis/connection/redis-url.ts";
import { inspectRedis } from "#server/store/redis/doctor/inspect-redis.ts";
import { describe, expect, it, onTestFinished } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { productOfProgram, REDIS_PROGRAM } from "../../kit/redis/program.ts";
import { CollectedLog } from "../../kit/telemetry/collected-log.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { createStore } from "./fixtures.ts";

const PRODUCT = productOfProgram(REDIS_PROGRAM);
/** Valkey 9 has databases in cluster mode, and allows SELECT while a script blocks it. */
const IS_VALKEY_9 = PRODUCT?.name === "Valkey" && PRODUCT.major >= 9;

const ADVICE = /\/0 keeps the existing sessions.*stop every instance first/s;

/** Starts a Redis with a user `app`, who has every permission except for `rules`. */
async function startWithUser(rules: readonly string[], config: Record<string, string> = {}) {
  const { admin, port } = await deployment.startRedis({ config });
  await admin.call("ACL", "SETUSER", "app", "on", ">hunter2", "~*", "&*", "+@all", ...rules);
  return { admin, url: `redis://app:hunter2@127.0.0.1:${port}` };
}

function storeOf(url: string) {
  const log = new CollectedLog();
  return { store: createStore(url, { log }), log };
}

describe("a database that Redis refuses to select", () => {
  it("stops the authority at start with exit code 2, even with COATCHECK_DANGEROUS_REDIS", async () => {
    const { admin, url } = await startWithUser(["-select"]);

    const child = deployment.startChild("server/src/main.ts", {
      env: {
        COATCHECK_LISTEN: "127.0.0.1:0",
        COATCHECK_REDIS_URL: `${url}/2`,
        COATCHECK_DANGEROUS_REDIS: "1",
      },
    });

    await expect(child.waitForLine(/listens on/)).rejects.toThrow();
    expect(await child.exited).toEqual({ code: 2, signal: null });
    expect(child.stderr).toMatch(ADVICE);
    expect(child.stderr).not.toContain("hunter2");
    expect(await admin.dbsize()).toBe(0);
  });

  it.each([
    { cause: "the Redis user lacks +select", path: "/2", rules: ["-select"], config: {} },
    { cause: "out of range", path: "/16", rules: [], config: {} },
    { cause: "out of range", path: "/-1", rules: [], config: {} },
    {
      cause: "SELECT is disabled",
      path: "/2",
      rules: [],
      config: { "rename-command SELECT": "X" },
    },
    {
      cause: IS_VALKEY_9 ? "out of range" : "cluster mode",
      path: "/2",
      rules: [],
      config: { "cluster-enabled": "yes" },
    },
  ])("is refused by the store and the doctor: $cause, $path", async (row) => {
    const { url } = await startWithUser(row.rules, {
      "cluster-port": String(await freePort()),
      ...row.config,
    });
    const message = new RegExp(`${row.cause.replace("+", "\\+")}.*${ADVICE.source}`, "s");

    await expect(storeOf(url + row.path).store.start()).rejects.toThrow(message);
    expect(
      await inspectRedis({ url: url + row.path, namespace: "cc:", clock: systemClock }),
    ).toEqual([
      { check: "database", level: "refuse", detail: expect.stringMatching(message) as string },
    ]);
  });

  it("keeps a running store from serving after a reconnect, until SELECT works again", async () => {
    const { admin, url } = await startWithUser([]);
    const { store, log } = storeOf(`${url}/2`);
    await store.start();
    const { head } = await store.log.pull(0, undefined, 1);

    await admin.call("ACL", "SETUSER", "app", "-select");
    await admin.call("CLIENT", "KILL", "USER", "app");
    await eventually(() => log.entries.some(({ message }) => ADVICE.test(message)));

    await expect(store.log.pull(PARTITION_COUNT - 1, undefined, 1)).rejects.toThrow(
      "there is no connection to Redis",
    );
    await admin.call("ACL", "SETUSER", "app", "+select");
    const after = await eventually(() => store.log.pull(0, undefined, 1));
    expect(after.head.generation).toBeGreaterThanOrEqual(head.generation);
    expect(await admin.dbsize()).toBe(0);
  });

  it("is selected later if Redis was busy with a script", async () => {
    const { admin, url } = await startWithUser([], { "busy-reply-threshold": "1" });
    const blocker = admin.duplicate();
    const blocked = blocker.eval("while true do end", 0).catch(() => undefined);
    await eventually(() => admin.ping().then(() => false, Boolean));
    const client = createPlainClient(parseRedisUrl(`${url}/2`), {
      name: "test",
      commandTimeoutMs: 5_000,
    });
    onTestFinished(() => {
      client.disconnect();
      blocker.disconnect();
    });
    client.on("error", () => undefined);

    const outcome = await client.connect().then(
      () => "connected",
      () => "refused",
    );
    await admin.script("KILL");
    await blocked;

    expect(outcome).toBe(IS_VALKEY_9 ? "connected" : "refused");
    await eventually(() => client.set("key", "value"));
    expect(await admin.info("keyspace")).toMatch(/^# Keyspace\s+db2:keys=1,\S+\s*$/);
  });

  it("is not reported as the cause if the password is wrong", async () => {
    const { url } = await startWithUser([]);
    const target = parseRedisUrl(`${url.replace("hunter2", "wrong")}/99`);
    const client = createPlainClient(target, { name: "test", commandTimeoutMs: 5_000 });

    const failed = once(client, "error");
    await client.connect().catch(() => undefined);
    client.disconnect();

    expect(String(await failed)).toContain("WRONGPASS");
  });
});

describe("database 0", () => {
  it.each(["", "/", "/0"])("needs no +select, with the path %j", async (path) => {
    const { admin, url } = await startWithUser(["-select"]);
    const { store } = storeOf(url + path);

    await store.start();
    await store.log.pull(0, undefined, 1);

    expect(await admin.dbsize()).toBeGreaterThan(0);
  });
});

describe("a database in a Redis URL", () => {
  it.each([
    ["redis+cluster://:hunter2@a,b/2", ADVICE],
    ["redis+cluster://:hunter2@a,b/sessions", /a cluster has only database 0/],
    ["redis+sentinel://:hunter2@a,b/main/2", /Sentinel URL always uses database 0/],
    ["redis://:hunter2@a?db=2", /a query string is not supported/],
    ["redis://:hunter2@a:6379?db=2", /a query string is not supported/],
    ["redis://:hunter2@a/0?db=2", /a query string is not supported/],
    ["redis+cluster://:hunter2@a,b?db=2", /a query string is not supported/],
    ["redis://:hunter2@a/2x", /the path must be a database number/],
    ["redis://:hunter2@a/2/3", /the path must be a database number/],
    ["redis://:hunter2@a/1.5", /the path must be a database number/],
  ])("%s is refused", (url, message) => {
    expect(() => parseRedisUrl(url)).toThrow(message);
    expect(() => parseRedisUrl(url)).not.toThrow("hunter2");
  });

  it.each([
    ["redis+cluster://a,b/0", 0],
    ["redis+cluster://a,b/", 0],
    ["redis+sentinel://a/2", 0],
    ["redis://:what?/@a/02", 2],
  ])("%s is database %i", (url, database) => {
    expect(parseRedisUrl(url).database).toBe(database);
  });
});
