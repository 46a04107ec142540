// Redis only: a replaced primary keeps serving the clients that still reach it (F-19).

import { join } from "node:path";

import { systemClock } from "#server/base/clock.ts";
import { randomBase62 } from "#server/base/random.ts";
import type { RedisStoreOptions } from "#server/store/redis/redis-store.ts";
import { describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { CALLS, REVOCATIONS, seamlessRedirect } from "../../kit/network/resp.ts";
import type { RedisHarness } from "../../kit/redis/harness.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { WallClock } from "../../kit/time/wall-clock.ts";
import { joinWorld, type WorldFixture } from "./fixtures.ts";
import { SessionLoad } from "./session-load.ts";

const REQUIRES_REPLICA = { "min-replicas-to-write": "1", "min-replicas-max-lag": "3" };

async function startStore(
  url: string,
  options: Partial<RedisStoreOptions> = {},
): Promise<WorldFixture> {
  return await joinWorld(url, { clock: systemClock, ...options });
}

/** Waits until a Redis replica has every write so far. */
async function untilReplicated({ redis }: RedisHarness): Promise<void> {
  await redis.set("marker", randomBase62(5));
  await redis.wait(1, 0);
}

describe("a revocation that a replaced primary accepts", () => {
  it.each([
    ["found", false],
    ["found and written to", true],
  ])("is replayed if its reply arrives after the successor was %s", async (_name, isWritten) => {
    const primary = await deployment.startRedis();
    const successor = await deployment.startRedis({ replicaOf: primary });
    const proxy = await deployment.startProxy(primary);
    const { harness, world } = await startStore(proxy.redisUrl);
    const [session, other] = [await world.create(), await world.create()];
    await untilReplicated(harness);
    await successor.admin.replicaof("NO", "ONE");

    proxy.stall("server-to-client", REVOCATIONS);
    const revoking = world.revoke(session);
    await eventually(
      async () =>
        (await primary.admin.hget(harness.keys.head(session.revision.partition), "seq")) === "1",
    );
    proxy.targetPort = successor.port;
    proxy.resetAll(CALLS);
    // The store does not know of the revocation yet.
    await eventually(async () => (await world.outcome(session)) === "valid");
    if (isWritten) await world.rotate(other, "login");
    proxy.heal();

    expect((await revoking).kind).toBe("revoked");
    expect(await eventually(async () => await world.outcome(session))).toBe("revoked");
  });
});

describe("a revocation that is read from a replaced primary", () => {
  it("is replayed if it is read after the successor was found", async () => {
    const primary = await deployment.startRedis();
    const successor = await deployment.startRedis({ replicaOf: primary });
    const proxy = await deployment.startProxy(primary);
    const { harness, world } = await startStore(proxy.redisUrl);
    const session = await world.create();
    const other = await startStore(primary.url, { namespace: harness.namespace });
    await untilReplicated(harness);
    await successor.admin.replicaof("NO", "ONE");
    await other.world.revoke(session);
    await other.harness.store.close();

    proxy.stall("server-to-client", REVOCATIONS);
    const reading = world.events();
    await eventually(() => harness.store.health().outstanding > 0);
    proxy.targetPort = successor.port;
    proxy.resetAll(CALLS);
    // This instance does not know of the revocation yet.
    await eventually(async () => (await world.outcome(session)) === "valid");
    proxy.heal();

    await reading.catch(() => undefined);
    expect(await eventually(async () => await world.outcome(session))).toBe("revoked");
  });
});

describe("a primary that was cut off from its successor", () => {
  it("stops serving permanently, and the revocations that it accepted are replayed", async () => {
    const primary = await deployment.startRedis({ config: REQUIRES_REPLICA });
    const link = await deployment.startProxy(primary);
    const successor = await deployment.startRedis({ replicaOf: primary, via: link });
    const endpoint = await deployment.startProxy(primary);
    const first = await startStore(endpoint.redisUrl);
    const [session, other] = [await first.world.create(), await first.world.create()];
    await untilReplicated(first.harness);
    expect(first.harness.store.stalePrimaryWindowMs()).toBeLessThan(Infinity);

    link.blackhole();
    await successor.admin.replicaof("NO", "ONE");
    await first.world.revoke(other);
    const second = await startStore(successor.url, { namespace: first.harness.namespace });
    await second.world.revoke(session);
    // The old primary stops by itself, because its replica is missing.
    const refusal = await eventually(async () => {
      return await first.world.outcome(session).then(() => undefined, String);
    });

    expect(refusal).toContain("NOREPLICAS");
    for (let attempt = 0; attempt < 100; attempt += 1) {
      await expect(first.world.outcome(session)).rejects.toThrow("NOREPLICAS");
      await expect(first.world.head()).rejects.toThrow("NOREPLICAS");
      expect(await second.world.outcome(session)).toBe("revoked");
    }

    endpoint.redirect(successor.port);
    expect(await eventually(async () => await first.world.outcome(other))).toBe("revoked");
    expect(await first.world.outcome(session)).toBe("revoked");
    expect(await eventually(async () => await second.world.outcome(other))).toBe("revoked");
  });
});

describe("a primary that was cut off, and that Redis itself does not stop", () => {
  it.each([
    "its disk is full",
    "it was frozen",
    ...(WallClock.canStep ? ["its wall clock is set back"] : []),
  ])("is not used for longer than the promised window if %s", async (fault) => {
    const clock = new WallClock(join(deployment.folder(), "clock"));
    const primary = await deployment.startRedis({ config: REQUIRES_REPLICA, env: clock.env });
    const link = await deployment.startProxy(primary);
    const successor = await deployment.startRedis({ replicaOf: primary, via: link });
    const first = await startStore(primary.url, { commandTimeoutMs: 2_000 });
    const session = await first.world.create();
    await untilReplicated(first.harness);
    if (fault === "its disk is full") await primary.failSaving();
    expect(await first.world.outcome(session)).toBe("valid");

    link.blackhole();
    if (fault === "it was frozen") primary.pause();
    if (fault === "its wall clock is set back") clock.step(-3_600);
    await successor.admin.replicaof("NO", "ONE");
    const second = await startStore(successor.url, { namespace: first.harness.namespace });
    await second.world.revoke(session);
    const endsAtMs = performance.now() + first.harness.store.stalePrimaryWindowMs();
    await eventually(() => performance.now() > endsAtMs);
    primary.resume();

    const outcomes: string[] = [];
    await eventually(async () => {
      outcomes.push(await first.world.outcome(session).catch(String));
      return outcomes.at(-1)?.includes("NOREPLICAS");
    });
    expect(outcomes).not.toContain("valid");
    await expect(first.world.head()).rejects.toThrow(/NOREPLICAS|MISCONF/);
  });
});

describe("a primary that is replaced behind an open connection", () => {
  it("loses no revocation", async () => {
    const primary = await deployment.startRedis();
    const successor = await deployment.startRedis({ replicaOf: primary });
    const proxy = await deployment.startProxy(primary, { transform: seamlessRedirect() });
    const { harness, world } = await startStore(proxy.redisUrl);
    const [revoked, replaced, kept] = [
      await world.create(),
      await world.create(),
      await world.create(),
    ];
    await untilReplicated(harness);
    await successor.admin.replicaof("NO", "ONE");
    await world.revoke(revoked);
    await world.rotate(replaced, "login");
    const { acceptedCount } = proxy;

    proxy.redirect(successor.port);

    expect(await world.outcome(revoked)).toBe("revoked");
    expect(await world.outcome(replaced)).toBe("revoked");
    expect(await world.outcome(kept)).toBe("valid");
    expect(harness.store.health()).toMatchObject({ eventsLost: 2, eventsReplayed: 2 });
    expect(proxy.acceptedCount).toBe(acceptedCount);
  });

  it("is distinguished from its successor under load, whichever connection arrives there first", async () => {
    const primary = await deployment.startRedis();
    const successor = await deployment.startRedis({ replicaOf: primary });
    const proxy = await deployment.startProxy(primary, { transform: seamlessRedirect() });
    const { harness, world } = await startStore(proxy.redisUrl);
    const load = SessionLoad.start(world);
    await load.revokeMore();
    await successor.admin.replicaof("NO", "ONE");
    await load.revokeMore();

    proxy.redirect(successor.port);
    await load.revokeMore();
    await load.stop();

    expect(load.violations).toEqual([]);
    expect(await load.endedOutcomes()).not.toContain("valid");
    expect(harness.store.health().eventsLost).toBeGreaterThan(0);
  });
});
