import { randomUUID } from "node:crypto";

import { ForeignRedis } from "#server/cli/import/foreign-redis.js";
import { parseRedisUrl } from "#server/store/redis/link/connection.js";
import { RotationTrigger } from "@coatcheck/proto";
import { Cluster } from "ioredis";
import { describe, expect, it, onTestFinished } from "vitest";

import { type ImportWorld, killAndResume, startImportWorld } from "../../fixtures/killed-import.js";
import { exchange, importOne } from "../../fixtures/migration.js";
import { startRedisCluster } from "../support/redis-cluster.js";
import { dump } from "../support/redis-dump.js";

async function start(): Promise<ImportWorld> {
  const world = await startImportWorld();
  onTestFinished(() => world.close());
  return world;
}

async function run(world: ImportWorld, ...args: string[]) {
  const child = world.start("acme", "--format", "hash", ...args);
  const { code } = await child.exited;
  return { code, report: JSON.parse(child.stdout) as unknown, output: child.stdout + child.stderr };
}

describe("coatcheck import", () => {
  it("killed in the middle and resumed, brings each session once", async () => {
    const { atKill, records, report } = await killAndResume(await start(), 600);

    const { found, present } = JSON.parse(report) as Record<string, number>;
    expect(atKill).toBeLessThan(600);
    expect([records, found]).toEqual([600, 600]);
    // Only the page of the kill was sent twice.
    expect(present).toBeGreaterThan(0);
    expect(present).toBeLessThan(200);
  });

  it("compares both stores, and writes nothing for that or a dry run", async () => {
    const world = await start();
    const [both, late, gone] = [randomUUID(), randomUUID(), randomUUID()];
    const item = { session: { subject: "alice", origin: "import" } };
    await importOne(world.api, { tenantId: "acme", foreignId: both }, item);
    const { sessionId } = await importOne(world.api, { tenantId: "acme", foreignId: gone }, item);
    for (const id of [both, late]) await world.old.hset(`session:${id}`, { user_id: "alice" });
    await world.old.set("session:of-another-type", "");
    // A login and a recovery keep the origin, under an id that no import knows.
    const guest = { tenantId: "acme", foreignId: randomUUID() };
    await importOne(world.api, guest, { session: { subject: "", origin: "import" } });
    const { token } = await exchange(world.api, guest);
    await world.api.rotate({ token, trigger: RotationTrigger.LOGIN, bindSubject: "bob" });

    const counts = { found: 2, present: 1, missing: 1 };
    expect(await run(world, "--dry-run")).toMatchObject({ code: 0, report: counts });
    expect(await run(world, "--compare")).toMatchObject({
      code: 1,
      report: { ...counts, live_here: 2, only_here: [sessionId] },
    });
    expect((await world.api.list()).sessions).toHaveLength(2);
  });

  it("tells in a dry run what the policy would shorten, and the attributes that nobody has", async () => {
    const world = await start();
    for (const seconds of [600, 86_400]) {
      const key = `session:${randomUUID()}`;
      await world.old
        .multi()
        .hset(key, { user_id: "alice", locale: "de" })
        .expire(key, seconds)
        .exec();
    }

    const { report } = await run(
      world,
      "--dry-run",
      "--attribute",
      "locale",
      "--attribute",
      "lcoale",
    );

    expect(report).toMatchObject({
      missing: 2,
      shortened: 1,
      attributes_in_no_session: ["lcoale"],
    });
  });

  it("keeps and prints no old id, also of what it refuses, S-57", async () => {
    const world = await start();
    await world.own.config("SET", "rdbcompression", "no");
    const [good, bad] = [randomUUID(), randomUUID()];
    await world.old.hset(`session:${good}`, { user_id: "alice", note: "readable" });
    await world.old.hset(`session:${bad}`, { user_id: "alice", note: bad });

    const { output, ...ended } = await run(world, "--attribute", "note");
    const { token } = await exchange(world.api, { tenantId: "acme", foreignId: good });

    expect(ended).toMatchObject({ code: 1, report: { imported: 1, refused: 1 } });
    expect(output).toContain("100 %");
    const everything = output + [...(await dump(world.own, "cc:"))].flat().join();
    expect([good, bad, token, "readable"].filter((text) => everything.includes(text))).toEqual([
      "readable",
    ]);
  });

  it("reads every node of a cluster", async () => {
    const cluster = await startRedisCluster();
    const target = parseRedisUrl(cluster.url);
    const writer = new Cluster([...target.hosts]);
    const source = new ForeignRedis(target, () => ({}));
    onTestFinished(async () => {
      writer.disconnect();
      source.close();
      await cluster.stop();
    });
    const ids = Array.from({ length: 30 }, (_, index) => String(index));
    for (const id of ids) await writer.set(`sess:${id}`, "{}");

    expect(await source.open()).toBe(ids.length);
    const found: string[] = [];
    for await (const { records } of source.walk({ prefix: "sess:", type: "string" }, {})) {
      found.push(...records.map(({ id }) => id));
    }
    expect(found.sort()).toEqual(ids.sort());
  });
});
