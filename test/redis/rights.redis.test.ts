// Redis only: each right that the user lacks is named in one line of the log (S-33).

import { readFileSync } from "node:fs";

import { systemClock } from "#server/base/clock.js";
import { createRedisStore, type RedisStoreOptions } from "#server/store/redis/redis-store.js";
import type { Store } from "#server/store/store.js";
import { afterAll, beforeAll, describe, expect, it } from "vitest";

import { ROOT } from "../../fixtures/child.js";
import { eventually } from "../../fixtures/eventually.js";
import { ManualClock } from "../../fixtures/manual-clock.js";
import { CollectedLog } from "../support/collected-log.js";
import { RIGHTS, type RestrictedRedis, startRestrictedRedis } from "../support/least-rights.js";
import { startRedisCluster } from "../support/redis-cluster.js";

const COMMANDS = RIGHTS.filter((word) => word.startsWith("+")).map((word) => word.slice(1));

describe("a user in Redis", () => {
  let restricted: RestrictedRedis;

  beforeAll(async () => {
    restricted = await startRestrictedRedis();
  });

  afterAll(async () => {
    await restricted.stop();
  });

  function storeOf(url: string, options: Partial<RedisStoreOptions>): Store {
    return createRedisStore({
      dangerousRedis: true,
      namespace: "trights:",
      clock: systemClock,
      maxStalenessMs: 3_000,
      logRetention: 100,
      commandTimeoutMs: 5_000,
      reapIntervalMs: 0,
      ...options,
      url,
    });
  }

  /** Connects a store, and returns its log once `isThere` of it. */
  async function logUntil(
    isThere: (log: CollectedLog) => boolean | Promise<boolean>,
  ): Promise<CollectedLog> {
    const log = new CollectedLog();
    const store = storeOf(restricted.url, { log });
    try {
      await store.start();
      await store.log.pull(0, undefined, 1).catch(() => undefined);
      await eventually(async () => await isThere(log));
      return log;
    } finally {
      await store.close();
    }
  }

  function deniedIn({ entries }: CollectedLog): readonly unknown[] {
    return entries.flatMap(({ fields }) => ("denied" in fields ? [fields["denied"]] : []));
  }

  it.each(COMMANDS)("without %s is told so, by its name", async (command) => {
    await restricted.change(`-${command}`);

    const log = await logUntil((each) => deniedIn(each).length > 0);

    await restricted.change(`+${command}`);
    const name = command.replace("|", " ").toUpperCase();
    expect(deniedIn(log)).toEqual([
      /SUBSCRIBE|PUBLISH/.test(name) ? `${name} trights:nudge` : name,
    ]);
  });

  it("without the channel is told so", async () => {
    await restricted.change("resetchannels");

    const log = await logUntil((each) => deniedIn(each).length > 0);

    await restricted.change("&t*:nudge");
    expect(deniedIn(log)).toEqual(["PUBLISH trights:nudge, SUBSCRIBE trights:nudge"]);
  });

  it("without the keys is told so", async () => {
    await restricted.change("resetkeys", "~other:*");

    const log = await logUntil((each) => deniedIn(each).length > 0);

    await restricted.change("resetkeys", "~t*:*");
    expect(deniedIn(log)).toHaveLength(1);
  });

  it("has as many connections as the operator's page says", async () => {
    const page = readFileSync(`${ROOT}server/docs/operating.md`, "utf8");
    const [, documented] = /^\| the authority +\| Redis[^|]+\| (\d+), /m.exec(page) ?? [];
    let clients: readonly string[] = [];

    await logUntil(async () => {
      clients = (await restricted.clients()).filter((line) => line.includes(" user=coatcheck "));
      return clients.length >= Number(documented);
    });

    expect(clients).toHaveLength(Number(documented));
  });

  it("is told also once the right is granted", async () => {
    await restricted.change("-publish");
    const clock = new ManualClock();
    const log = new CollectedLog();
    const store = storeOf(restricted.url, { clock, log, reapIntervalMs: 1_000 });
    await store.start();
    await eventually(() => deniedIn(log).length > 0);

    await restricted.change("+publish");
    await eventually(() => {
      clock.advance(1_000);
      return log.entries.some(({ message }) => message.endsWith("may do all that is needed"));
    });

    await store.close();
    expect(deniedIn(log)).toHaveLength(1);
  });

  it("of one node in a cluster is told what that node denies", async () => {
    const cluster = await startRedisCluster();
    for (const admin of cluster.admins) {
      await admin.call("ACL", "SETUSER", "rt", "on", ">p", "~*", "&*", "+@all");
    }
    await cluster.admins[2]?.call("ACL", "SETUSER", "rt", "-zscan");
    const log = new CollectedLog();
    // The reaper asks again where a node was not connected yet.
    const store = storeOf(cluster.url.replace("//", "//rt:p@"), { log, reapIntervalMs: 50 });

    await store.start();
    const denied = await eventually(() => (deniedIn(log).length > 0 ? deniedIn(log) : undefined));

    await store.close();
    await cluster.stop();
    expect(denied).toEqual(["ZSCAN"]);
  });

  it("with all of them is told of nothing", async () => {
    const log = await logUntil(() => true);

    expect(deniedIn(log)).toEqual([]);
  });
});
