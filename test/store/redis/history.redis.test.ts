// Redis only: restores of older data, and replaced primaries (F-23, J-07).

import { describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { dumpKeys, restoreKeys } from "../../kit/redis/snapshots.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { mustBe, PARTITION, revokeTimes } from "../contract/world.ts";
import { joinWorld } from "./fixtures.ts";

const DEBUG = { "enable-debug-command": "yes" };

describe("older data restored into the same Redis process, F-23", () => {
  it("opens a generation with a fork where the older data ends", async () => {
    const { harness, world } = await joinWorld((await deployment.startRedis()).url);
    const third = await revokeTimes(world, 3);
    await revokeTimes(world, 2);
    const older = await dumpKeys(harness.redis, harness.namespace);
    const tenth = await revokeTimes(world, 5);
    const last = await revokeTimes(world, 5);

    await restoreKeys(harness.redis, older);
    await world.head();
    await revokeTimes(world, 10);

    const head = await world.head();
    expect(head.generation).toBeGreaterThan(last.generation);
    expect((await world.store.log.pull(PARTITION, tenth, 100)).verdict).toBe("history-forked");
    expect((await world.store.log.pull(PARTITION, last, 100)).verdict).toBe("history-forked");
    const surviving = await world.store.log.pull(PARTITION, third, 100);
    expect(surviving.verdict).toBe("continue");
    expect(surviving.events.map(({ revision }) => revision.sequence)).toEqual([
      4, 5, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10,
    ]);
  });

  it("is detected by the first call, which is served in the new generation", async () => {
    const { harness, world } = await joinWorld((await deployment.startRedis()).url);
    const session = await world.create();
    const older = await dumpKeys(harness.redis, harness.namespace);
    await world.revoke(session);
    const lost = await world.head();

    await restoreKeys(harness.redis, older);
    const [answer, revoked] = await Promise.all([world.validate(session), world.revokeSubject()]);

    expect(answer.asOf.generation).toBeGreaterThan(lost.generation);
    expect(mustBe(revoked, "revoked").revision.generation).toBe(answer.asOf.generation);
  });

  it("is noticed after FLUSHALL, RESTORE", async () => {
    const { harness, world } = await joinWorld((await deployment.startRedis()).url);
    await revokeTimes(world, 5);
    const older = await dumpKeys(harness.redis, harness.namespace);
    const last = await revokeTimes(world, 10);

    await harness.redis.flushall();
    await restoreKeys(harness.redis, older);

    expect((await world.head()).generation).toBeGreaterThan(last.generation);
    expect((await world.store.log.pull(PARTITION, last, 100)).verdict).toBe("history-forked");
  });

  it("is noticed after DEBUG RELOAD NOSAVE", async () => {
    const server = await deployment.startRedis({ config: DEBUG });
    const { harness, world } = await joinWorld(server.url);
    await revokeTimes(world, 5);
    await harness.redis.save();
    const last = await revokeTimes(world, 10);

    await harness.redis.call("DEBUG", "RELOAD", "NOSAVE");

    expect((await world.head()).generation).toBeGreaterThan(last.generation);
    expect((await world.store.log.pull(PARTITION, last, 100)).verdict).toBe("history-forked");
  });
});

describe("a Redis that was promoted under an open connection", () => {
  it("applies the next call in a new generation, even before a pull", async () => {
    const { harness, world } = await joinWorld(
      (await deployment.startRedis({ config: DEBUG })).url,
    );
    const session = await world.create();
    const before = await world.head();

    await harness.redis.call("DEBUG", "CHANGE-REPL-ID");
    const result = await world.revoke(session);

    expect(result.kind === "revoked" && result.revision.generation).toBeGreaterThan(
      before.generation,
    );
  });
});

describe("a primary that was replaced and does not know it, J-07", () => {
  it.each([
    ["by this instance", false],
    ["by another one", true],
  ])(
    "receives no write and serves nothing once its successor was found %s",
    async (_name, isUsed) => {
      const old = await deployment.startRedis();
      const promoted = await deployment.startRedis({ replicaOf: old, config: DEBUG });
      const endpoint = await deployment.startProxy(old);
      const { harness, world } = await joinWorld(endpoint.redisUrl);
      const session = await world.create();
      await world.revoke(await world.create());
      // Backdate the generation, because the test's clock is ahead of Redis's.
      await harness.redis.hset(harness.keys.head(PARTITION), "opened", Date.now() - 7_200_000);
      const newer = promoted.admin;
      await promoted.untilReplicaOf(old);
      await newer.replicaof("NO", "ONE");
      // After a restart, only the log shows which primary this one replaced.
      await newer.call("DEBUG", "CHANGE-REPL-ID");
      const otherEndpoint = await deployment.startProxy(promoted);
      const other = isUsed
        ? await joinWorld(otherEndpoint.redisUrl, { namespace: harness.namespace })
        : undefined;
      endpoint.redirect(promoted.port);
      const followed = await eventually(async () => await world.head().catch(() => undefined));
      await world.revoke(session);

      endpoint.redirect(old.port);
      const older = old.admin;
      const before = await older.hgetall(harness.keys.head(PARTITION));
      const refusals = await eventually(async () => {
        const errors = await Promise.all([
          world.validate(session).catch((error: unknown) => error),
          world.create().catch((error: unknown) => error),
          world.head().catch((error: unknown) => error),
        ]);
        return errors.every((error) => String(error).includes("DEPOSED")) ? errors : undefined;
      });

      for (const refusal of refusals) expect(refusal).toMatchObject({ applied: "no" });
      expect(await older.hgetall(harness.keys.head(PARTITION))).toEqual(before);

      endpoint.redirect(promoted.port);
      const again = await eventually(async () => await world.head().catch(() => undefined));
      expect(again.generation).toBe(followed.generation);
      // Validations use the store's other connection, which reconnects separately.
      expect(await eventually(() => world.outcome(session))).toBe("revoked");

      endpoint.redirect(old.port);
      otherEndpoint.redirect(old.port);
      for (const each of other === undefined ? [world] : [world, other.world]) {
        await each.elapse(3_600_000);
        const late = await eventually(async () => {
          const error: unknown = await each.head().catch((thrown: unknown) => thrown);
          return String(error).includes("connection") ? undefined : error;
        });
        expect(String(late)).toContain("DEPOSED");
      }
    },
  );

  it("is distinguished from data that another instance opened under a slow clock", async () => {
    const server = await deployment.startRedis({ config: DEBUG });
    const { harness, world } = await joinWorld(server.url);
    const head = harness.keys.head(PARTITION);
    await revokeTimes(world, 5);
    const older = await dumpKeys(harness.redis, harness.namespace);
    // This simulates another Redis process, whose generation is in the future.
    await harness.redis.call("DEBUG", "CHANGE-REPL-ID");
    const future = Date.now() * 1_000 + 600_000_000;
    await harness.redis.hset(head, "gen", future);
    const seen = await world.head();
    expect(seen.generation).toBeGreaterThan(future);
    // The calls connection opens the partition separately, and must finish before the next step.
    await eventually(async () => {
      await world.head();
      return harness.store.health().openPartitions === 1;
    });

    // Everything is lost, and an unaware instance opens the restored data.
    await harness.redis.call("DEBUG", "CHANGE-REPL-ID");
    await restoreKeys(harness.redis, older);
    await world.elapse(20_000);
    const { world: other } = await joinWorld(server.url, { namespace: harness.namespace });
    expect((await other.head()).generation).toBeLessThan(seen.generation);

    const opened = await world.head();

    expect(opened.generation).toBeGreaterThan(seen.generation);
    expect(opened).toEqual(await other.head());
    expect((await world.store.log.pull(PARTITION, seen, 100)).verdict).toBe("history-forked");
  });
});
