// The memory reserve on Redis Enterprise, where scripts cannot read the memory (P-159).

import { systemClock } from "#server/base/clock.ts";
import { VOID_MAPPING } from "#server/session/foreign-id.ts";
import { subjectPartition } from "#server/session/partition.ts";
import { mintSessionId } from "#server/session/token.ts";
import { HASH_TAGS } from "#server/store/redis/scripts/keys.ts";
import { StoreFullError } from "#server/store/store-error.ts";
import { describe, expect, it } from "vitest";

import { deployment } from "../../../kit/deployment/vitest.ts";
import { EnterpriseRedis } from "../../../kit/redis/enterprise.ts";
import { addBallast, steadyLuaMemory } from "../../../kit/redis/memory.ts";
import { eventually } from "../../../kit/time/eventually.ts";
import { PARTITION, request, TENANT, type World } from "../../contract/world.ts";
import { joinWorld } from "../fixtures.ts";
import { countValid, logIn, logOut, POLICIES, startInstance } from "./fixtures.ts";

const limitBytes = 64 * 2 ** 20;

async function fillTo(service: EnterpriseRedis, share: number): Promise<void> {
  const missing = share * limitBytes - (await service.usedBytes());
  const { primaries } = service;
  for (const { admin } of primaries) await addBallast(admin, missing / 2 / primaries.length);
}

describe.each(POLICIES)("with %s", (_policy, shards) => {
  it.each([
    [6_000, 200],
    [400, 50_000],
  ])(
    "a burst of %d logins of %d bytes on four instances leaves the reserve",
    async (count, bytes) => {
      const service = await EnterpriseRedis.start(deployment, shards);
      const { url } = await service.endpoint();
      const options = {
        ...{ enterprise: { limitBytes }, namespace: deployment.namespace, clock: systemClock },
        ...{ adminUrl: url.replace("+cluster", ""), commandTimeoutMs: 30_000 },
      };
      const fleet = await Promise.all([1, 2, 3, 4].map(() => joinWorld(url, options)));
      await fillTo(service, 0.7);

      const logins = fleet.flatMap(({ world }, instance) =>
        Array.from({ length: count / 4 }, (_, index) => {
          const subject = `user-${instance}-${index}`;
          const [sessionId, data] = [mintSessionId(index % 16), Buffer.alloc(bytes)];
          const audit = { method: "CreateSession", caller: "web" };
          return world.create({ sessionId, subject, data, request: request(subject), audit });
        }),
      );
      const errors = (await Promise.allSettled(logins)).flatMap((result) =>
        result.status === "rejected" ? [result.reason as unknown] : [],
      );
      for (const { world } of fleet) await world.store.close();
      // Only data counts. Client buffers pass, as does the garbage of Lua that Redis 7.4 includes.
      for (const { admin } of service.primaries) {
        await admin.client("KILL", "TYPE", "NORMAL");
        await admin.eval("collectgarbage()", 0);
      }

      expect((await service.usedBytes()) / limitBytes).toBeLessThan(0.88);
      expect(errors.filter((error) => !(error instanceof StoreFullError))).toEqual([]);
      expect(errors.length).toBeGreaterThan(0);
      expect(errors.length).toBeLessThan(0.9 * count);
    },
  );

  it("a full Redis refuses logins, takes logouts, and recovers once memory is free", async () => {
    const service = await EnterpriseRedis.start(deployment, shards);
    const instance = await startInstance(service, { enterprise: { limitBytes } });
    const tokens = await logIn(instance, 32);

    await fillTo(service, 0.9);
    await eventually(() =>
      instance.api.create().then(
        () => false,
        (error: unknown) => String(error).includes("RESOURCE_EXHAUSTED"),
      ),
    );
    await logOut(instance, tokens.slice(0, 16));
    for (const { admin } of service.primaries) await admin.config("SET", "maxmemory", "1mb");
    expect(await countValid(instance, tokens)).toBe(16);
    await logOut(instance, tokens);

    expect(await countValid(instance, tokens)).toBe(0);
    for (const { admin } of service.primaries) {
      await admin.config("SET", "maxmemory", "0");
      await admin.del(await admin.keys("ballast:*"));
    }
    expect(await eventually(() => logIn(instance, 32))).toHaveLength(32);
  });
});

describe("if each endpoint reports only its own shard", () => {
  async function start() {
    const service = await EnterpriseRedis.start(deployment, 2);
    const { url } = await service.endpoint();
    const options = { enterprise: { limitBytes }, adminUrl: url.replace("+cluster", "") };
    const { world } = await joinWorld(url, options);
    const own = await Promise.all(
      service.primaries.map(({ admin }) => admin.keys(`*${HASH_TAGS[PARTITION]}*head`)),
    );
    return { service, world, shard: own.findIndex((keys) => keys.length > 0) };
  }

  it("a full shard refuses logins although another one responds first", async () => {
    const { service, world, shard } = await start();
    service.shardDelaysMs = [0, 1].map((each) => (each === shard ? 10 : 0));
    for (const { admin } of service.primaries.slice(shard, shard + 1)) {
      await addBallast(admin, (0.9 * limitBytes) / 2);
    }
    await world.elapse(1_000);

    await expect(world.create()).rejects.toBeInstanceOf(StoreFullError);
  });

  it("an endpoint that does not respond stops no login on another", async () => {
    const { service, world, shard } = await start();
    service.shardDelaysMs = [0, 1].map((each) => (each === shard ? 0 : 2 ** 30));
    await world.elapse(1_000);

    expect((await world.tryCreate()).kind).toBe("created");
  });
});

it.each<[string, (world: World, subject: string) => Promise<unknown>]>([
  ["revocations", (world, subject) => world.revokeSubject({ subject, request: request(subject) })],
  [
    "device revocations",
    (world, subject) =>
      world.store.sessions.revokeDevice(
        world.deviceCommand({ subject, request: request(subject) }),
      ),
  ],
  [
    "updates",
    (world, subject) =>
      world.store.sessions.announceChange({
        ...{ tenantId: TENANT, subject, eventId: subject, request: request(subject) },
      }),
  ],
])("%s of users without sessions store no record in the reserve", async (_name, call) => {
  const service = await EnterpriseRedis.start(deployment);
  service.info["used_memory"] = String(Math.floor(0.85 * limitBytes) - 1_000);
  const { url } = await service.endpoint();
  const { world, harness } = await joinWorld(url, { enterprise: { limitBytes } });
  const subjects = Array.from({ length: 1_000 }, (_, index) => `user-${index}`).filter(
    (subject) => subjectPartition(TENANT, subject) === PARTITION,
  );
  await world.create();

  // The manual clock stands still, so no reading follows.
  for (const subject of subjects) await call(world, subject);

  expect(await harness.redis.keys("*}:r:*")).toEqual([]);
});

it("logins at a steady pace can use the memory up to the reserve", async () => {
  const service = await EnterpriseRedis.start(deployment);
  const { world, harness } = await joinWorld((await service.endpoint()).url, {
    enterprise: { limitBytes },
  });
  await steadyLuaMemory(harness.redis);
  await fillTo(service, 0.8);

  await expect(async () => {
    for (let user = 0; user < 2_000; user += 1) {
      await world.elapse(250);
      await world.create({ subject: `user-${user}`, data: Buffer.alloc(2_000) });
    }
  }).rejects.toBeInstanceOf(StoreFullError);

  expect((await service.usedBytes()) / limitBytes).toBeCloseTo(0.85, 1.5);
});

it("without a recent reading, logins fail as unavailable and logouts work", async () => {
  const service = await EnterpriseRedis.start(deployment);
  const { world } = await joinWorld((await service.endpoint()).url, { enterprise: { limitBytes } });
  const session = await world.create();

  service.info["used_memory"] = undefined;
  await world.elapse(1_000);

  await expect(world.create()).rejects.toMatchObject({ applied: "no" });
  expect((await world.revoke(session)).kind).toBe("revoked");
  const logout = {
    partition: PARTITION,
    mappingKey: "old",
    sessionId: VOID_MAPPING,
    keepMs: 1_000,
  };
  expect(await world.store.sessions.upsertImportMapping(logout)).toBe(VOID_MAPPING);
  delete service.info["used_memory"];
  expect((await world.tryCreate()).kind).toBe("created");
});

it("a failover that takes the count of writes back needs a new reading", async () => {
  const service = await EnterpriseRedis.start(deployment);
  const { url } = await service.endpoint();
  const { world, harness } = await joinWorld(url, { enterprise: { limitBytes } });
  await harness.redis.hset(harness.keys.head(PARTITION), "charged", limitBytes);
  await world.create();
  await harness.redis.hset(harness.keys.head(PARTITION), "charged", 0);
  await fillTo(service, 0.9);

  await expect(world.create()).rejects.toBeInstanceOf(StoreFullError);

  await harness.redis.del(await harness.redis.keys("ballast:*"));
  await world.openGeneration();
  expect((await world.tryCreate()).kind).toBe("created");
});
