// Redis only: how scripts are written, loaded and run.

import { readFileSync } from "node:fs";

import {
  loadScript,
  SCRIPT_NAMES,
  spliceLibraries,
} from "#server/store/redis/scripts/script-loader.ts";
import { StoreUnavailableError, UnsupportedSchemaError } from "#server/store/store-error.ts";
import { beforeEach, describe, expect, it } from "vitest";

import { ROOT } from "../../kit/process/child.ts";
import type { RedisHarness } from "../../kit/redis/harness.ts";
import { PARTITION, START_MS, type World } from "../contract/world.ts";
import { openWorld, startHarness } from "./fixtures.ts";

const LUA_DIR = `${ROOT}server/lua/`;

/**
 * A full Redis rejects only these: the scripts that add data, or that unauthenticated peers
 * trigger.
 */
const REFUSED_WHEN_FULL = ["append_denied", "create_session", "rewrite_session", "update_session"];

describe("the scripts", () => {
  it.each(SCRIPT_NAMES)("%s declares its flags on its first line", (name) => {
    const firstLine = readFileSync(`${LUA_DIR}${name}.lua`, "utf8").split("\n")[0];

    const expected = REFUSED_WHEN_FULL.includes(name)
      ? "#!lua"
      : ["validate_readonly", "check_rights", "measure_memory"].includes(name)
        ? "#!lua flags=no-writes,allow-oom"
        : "#!lua flags=allow-oom";
    expect(firstLine).toBe(expected);
  });

  it.each(SCRIPT_NAMES)("%s has every library it names, and no unfinished include", (name) => {
    expect(loadScript(name)).not.toMatch(/^\s*-- @include \S+\s*$/m);
  });

  it("are loaded without the library functions that they do not use", () => {
    const functions = /^local function /gm;
    const whole = spliceLibraries(readFileSync(`${LUA_DIR}create_session.lua`, "utf8"));

    expect(loadScript("create_session").split(functions).length).toBeLessThan(
      whole.split(functions).length,
    );
  });
});

describe("a script", () => {
  let harness: RedisHarness;
  let world: World;

  beforeEach(async () => {
    ({ harness, world } = await openWorld());
  });

  it("that Redis has flushed is reloaded automatically, J-24", async () => {
    const session = await world.create();
    await harness.redis.script("FLUSH");

    const outcomes = await Promise.all(
      Array.from({ length: 8 }, async () => await world.outcome(session)),
    );

    expect(new Set(outcomes)).toEqual(new Set(["valid"]));
    expect((await world.revoke(session)).kind).toBe("revoked");
  });

  it("that fails before its append has changed nothing", async () => {
    const session = await world.create();
    const log = harness.keys.head(PARTITION).replace(/head$/, "log");
    await harness.redis.del(log);
    await harness.redis.set(log, "not a stream");
    const before = await harness.redis.hgetall(harness.keys.head(PARTITION));

    await expect(world.revoke(session)).rejects.toBeInstanceOf(StoreUnavailableError);

    expect(await harness.redis.hgetall(harness.keys.head(PARTITION))).toEqual(before);
    expect(await world.outcome(session)).toBe("valid");
  });

  it("that finds its partition empty succeeds once the partition is reopened, F-23", async () => {
    const session = await world.create();
    const before = await world.head();
    await harness.redis.del(harness.keys.head(PARTITION));

    const answer = await world.validate(session);

    expect(answer.outcome).toBe("valid");
    expect(answer.asOf.generation).toBeGreaterThan(before.generation);
  });

  it("rejects data with a newer schema", async () => {
    await harness.redis.hset(harness.keys.head(PARTITION), "schema", 2);

    await expect(world.head()).rejects.toBeInstanceOf(UnsupportedSchemaError);
  });

  it("opens a generation above the highest that this instance has seen", async () => {
    const future = START_MS * 1_000 + 3_600_000_000;
    await harness.redis.hset(harness.keys.head(PARTITION), "gen", future);
    await world.head();
    await harness.redis.del(harness.keys.head(PARTITION));

    expect((await world.head()).generation).toBe(future + 1);
  });

  it("keeps sixteen forks and no more", async () => {
    for (let count = 0; count < 20; count += 1) await world.openGeneration();

    const fields = await harness.redis.hkeys(harness.keys.head(PARTITION));

    expect(fields.filter((field) => /^fork:\d+$/.test(field))).toHaveLength(16);
    const { verdict } = await world.store.log.pull(PARTITION, world.start, 10);
    expect(verdict).toBe("too-old");
  });

  it("keeps exactly the configured number of events", async () => {
    const { harness: small, world: tiny } = await openWorld(undefined, { logRetention: 5 });
    for (let count = 0; count < 9; count += 1) await tiny.revokeSubject();

    const log = small.keys.head(PARTITION).replace(/head$/, "log");
    expect(await small.redis.xlen(log)).toBe(5);
  });

  it("touches two fields of one session, and the partition's time", async () => {
    const session = await world.create();
    await world.setTime(120_000);
    const key = harness.keys.session(PARTITION, session.sessionId);
    const before = await harness.redis.hgetall(key);

    await world.touch(session);

    const after = await harness.redis.hgetall(key);
    const changed = Object.keys(after).filter((field) => after[field] !== before[field]);
    expect(changed.sort()).toEqual(["last", "uses"]);
  });
});

describe("a deployment", () => {
  it("keeps its id, and restores it after a flush", async () => {
    const harness = await startHarness();
    const other = await startHarness(undefined, { namespace: harness.namespace });
    const name = await harness.store.deploymentId();
    expect(await other.store.deploymentId()).toBe(name);

    await harness.redis.del(harness.keys.head(0));
    await harness.store.log.pull(0, undefined, 1);

    expect(await harness.redis.hget(harness.keys.head(0), "deployment")).toBe(name);
    expect(await harness.store.deploymentId()).toBe(name);
  });

  it("raises the largest staleness bound granted and never lowers it", async () => {
    const harness = await startHarness(undefined, { maxStalenessMs: 10_000 });
    const other = await startHarness(undefined, {
      namespace: harness.namespace,
      maxStalenessMs: 1_000,
    });
    await harness.store.log.pull(PARTITION, undefined, 1);
    await other.store.log.pull(PARTITION, undefined, 1);

    expect(await harness.redis.hget(harness.keys.head(PARTITION), "lmax")).toBe("10000");
  });
});
