// Redis only: the order in which history and sessions give way when memory runs short.

import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { connect } from "node:net";

import { systemClock } from "#server/base/clock.ts";
import { PARTITION_COUNT } from "#server/session/partition.ts";
import { mintSessionId } from "#server/session/token.ts";
import { type AuditStream, ownerOf } from "#server/store/audit-trail.ts";
import { inspectAuditTrail } from "#server/store/redis/doctor/audit-trail.ts";
import { StoreFullError } from "#server/store/store-error.ts";
import { beforeEach, describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { startRestrictedRedis } from "../../kit/redis/acl.ts";
import type { HarnessOptions, RedisHarness } from "../../kit/redis/harness.ts";
import {
  addBallast,
  bytesOfKeys,
  fillTo,
  steadyLuaMemory,
  usedBytes,
} from "../../kit/redis/memory.ts";
import { CollectedLog } from "../../kit/telemetry/collected-log.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ManualClock } from "../../kit/time/manual-clock.ts";
import { WallClock } from "../../kit/time/wall-clock.ts";
import { appendDenied, AUDIT, readTrail } from "../contract/audit-helpers.ts";
import { PARTITION, request, START_MS, World } from "../contract/world.ts";
import { harnessOf, createStore, openWorld, startHarness } from "./fixtures.ts";
import { startTrimmer } from "./trim-rounds.ts";

const LIMIT = 32 * 2 ** 20;
const UPDATE = { ...AUDIT, method: "coatcheck.v1.SessionService/UpdateSession" };
const DAY_MS = 86_400_000;

let urls: { url: string; adminUrl: string };
let harness: RedisHarness;
let world: World;
let log: CollectedLog;

/** Starts a store whose user has only the documented permissions. Its reaper is off. */
async function start(options: HarnessOptions = {}): Promise<void> {
  const { url, server } = deployment.use(await startRestrictedRedis());
  await server.admin.config("SET", "maxmemory", LIMIT, "slowlog-max-len", 0);
  await steadyLuaMemory(server.admin);
  urls = { url, adminUrl: server.url };
  log = new CollectedLog();
  ({ harness, world } = await openWorld(url, { ...urls, log, ...options }));
}

/** Starts another instance, without traffic, whose reaper runs. */
async function startTrimming(options: HarnessOptions = {}): Promise<RedisHarness> {
  const { namespace } = harness;
  const running = { clock: systemClock, reapIntervalMs: 20 };
  return await startHarness(urls.url, { ...urls, namespace, log, ...running, ...options });
}

/** Writes audit entries, and with `invalidateCaches` log events, without adding sessions. */
async function change(
  count: number,
  { audit = AUDIT, tenantId = "acme", partition = PARTITION, invalidateCaches = false } = {},
): Promise<void> {
  const session = await world.create({
    tenantId,
    subject: randomUUID(),
    sessionId: mintSessionId(partition),
  });
  const change = { audit, invalidateCaches, data: undefined, idleTimeoutMs: 3_600_000 };
  for (let done = 0; done < count; done += 500) {
    const length = Math.min(500, count - done);
    await Promise.all(Array.from({ length }, () => world.update(session, change)));
  }
}

async function sizes() {
  const all = await harness.store.measure();
  function sum(stream: AuditStream, figure: "entries" | "evicted" | "missed" = "entries") {
    const streams = all.flatMap(({ audit }) => audit.filter((each) => each.stream === stream));
    return streams.reduce((total, each) => total + each[figure], 0);
  }
  return { sum, events: all.reduce((total, { logEvents }) => total + logEvents, 0) };
}

/** Waits until Redis uses at most this share of its limit. */
async function settlesBelow(share: number): Promise<void> {
  await eventually(async () => (await usedBytes(harness.redis)) < share * LIMIT);
}

/** Runs an instance for a minute of its time, in which it evicts whatever it can. */
async function runRounds(options: HarnessOptions = {}): Promise<void> {
  const { namespace } = harness;
  const { store, pass } = await startTrimmer(urls.url, { ...urls, namespace, log, ...options });
  await pass(60_000, 8);
  await store.close();
}

function securityBytes(): Promise<number> {
  return bytesOfKeys(harness.redis, "*}:a:audit*", "*}:a:expired*");
}

async function expectIntactChain(): Promise<void> {
  const finding = await inspectAuditTrail(harness.redis, {
    keys: harness.keys,
    clock: systemClock,
  });
  expect(finding.level, finding.detail).toBe("ok");
}

describe("history on a Redis that runs short of memory", () => {
  beforeEach(() => start());

  it("stays while Redis has memory to spare", async () => {
    await change(2_000, { audit: UPDATE, invalidateCaches: true });
    await world.setTime(DAY_MS);
    await fillTo(harness.redis, LIMIT, 0.7);

    await runRounds();

    const { sum, events } = await sizes();
    expect([sum("routine"), events]).toEqual([2_000, 2_000]);
  });

  it("goes in order, is counted as a gap, and leaves the security reserve", async () => {
    const step = { partition: PARTITION, exporter: "a", claimMs: 1, limit: 1, written: undefined };
    await harness.store.audit.export({ ...step, stream: "audit" });
    await change(9_000, { invalidateCaches: true });
    await change(6_000, { audit: UPDATE });
    await world.setTime(600_001);
    const recent = await world.head();
    await change(100, { invalidateCaches: true });
    await fillTo(harness.redis, LIMIT, 0.78);

    await runRounds();
    const first = await sizes();
    expect(first.sum("routine")).toBeGreaterThan(1_000);
    expect(first.sum("routine")).toBeLessThan(5_000);
    expect([first.sum("audit"), first.events]).toEqual([9_100, 9_100]);

    await addBallast(harness.redis, (await bytesOfKeys(harness.redis, "*}:a:routine*")) + 400_000);
    await runRounds();
    const second = await sizes();
    expect([second.sum("routine"), second.sum("audit"), second.events]).toEqual([0, 9_100, 100]);
    expect(await world.events(recent)).toHaveLength(100);
    expect((await harness.store.log.pull(PARTITION, world.start, 1)).verdict).toBe("too-old");

    await fillTo(harness.redis, LIMIT, 0.95);
    await Promise.all([runRounds(), runRounds(), runRounds()]);
    const { sum, events } = await sizes();
    expect((await securityBytes()) / LIMIT).toBeGreaterThanOrEqual(0.05);
    expect((await securityBytes()) / LIMIT).toBeLessThan(0.065);
    expect(events).toBe(100);
    for (const figure of ["evicted", "missed"] as const) {
      expect([sum("routine", figure), sum("audit", figure)]).toEqual([6_000, 9_100 - sum("audit")]);
    }
    await expectIntactChain();
    const warnings = log.entries.map(({ message }) => /^Evicting (.*) before/.exec(message)?.[1]);
    expect([...new Set(warnings.filter(Boolean))]).toEqual([
      "routine history",
      "revocation events older than ten minutes",
      "security history",
    ]);
  });

  // The allocator rounds an entry's size up, so its overhead depends on its length.
  it.each([1, 17, 33, 49])(
    "leaves the security reserve if a caller's name has %i bytes",
    async (length) => {
      await change(6_000, { audit: { ...AUDIT, caller: "c".repeat(length) } });
      await fillTo(harness.redis, LIMIT, 0.95);

      await runRounds();

      expect((await sizes()).sum("audit")).toBeLessThan(6_000);
      expect((await securityBytes()) / LIMIT).toBeGreaterThanOrEqual(0.05);
    },
  );

  it("keeps the routine entries of the last seconds for their readers, at no other's cost", async () => {
    await change(5_000);
    await change(1_000, { audit: UPDATE });
    // The time is set back afterwards, so that these stay recent however long the test takes.
    await world.setTime(DAY_MS);
    await change(1_500, { audit: UPDATE });
    await world.setTime(5_001);
    await fillTo(harness.redis, LIMIT, 0.766);

    await runRounds();

    const { sum } = await sizes();
    expect([sum("routine"), sum("audit")]).toEqual([1_500, 5_000]);
  });

  it("keeps the log's last ten minutes", async () => {
    await change(3_000, { invalidateCaches: true });
    await world.setTime(480_000);
    await fillTo(harness.redis, LIMIT, 0.95);

    await runRounds();

    expect((await sizes()).events).toBe(3_000);
  });

  it("keeps the last ten minutes of a log that has several generations", async () => {
    await change(1_000, { invalidateCaches: true });
    await world.setTime(600_001);
    const recent = await world.head();
    for (const count of [30, 0, 1, 20]) {
      await change(count, { invalidateCaches: true });
      await world.openGeneration();
    }
    await fillTo(harness.redis, LIMIT, 0.95);

    await runRounds();

    expect((await sizes()).events).toBe(51);
    expect(await world.events(recent)).toHaveLength(51);
  });

  it("is taken from the largest tenant, in whichever partition", async () => {
    const other = (PARTITION + 1) % PARTITION_COUNT;
    await change(300, { tenantId: "quiet" });
    await change(300, { tenantId: "quiet", partition: other });
    await change(10_000, { tenantId: "loud" });
    await fillTo(harness.redis, LIMIT, 0.95);

    await runRounds();

    expect((await sizes()).sum("audit", "evicted")).toBeGreaterThan(4_000);
    for (const partition of [PARTITION, other]) {
      const owners = harness.keys.head(partition).replace(/head$/, "a:audit");
      const entries = await harness.redis.zrange(owners, 0, "-1");
      expect(entries.filter((entry) => entry.includes('"quiet"'))).toHaveLength(300);
    }
  });

  it("keeps the newest entry, which the doctor expects, if every tenant has only one", async () => {
    function announce() {
      const change = { tenantId: randomUUID(), subject: "a", eventId: "e", audit: AUDIT };
      return world.store.sessions.announceChange(change);
    }
    for (let round = 0; round < 10; round += 1)
      await Promise.all(Array.from({ length: 200 }, announce));
    await harness.redis.config("SET", "maxmemory", 2 ** 20);

    await runRounds();

    expect((await sizes()).sum("audit")).toBeLessThan(500);
    await expectIntactChain();
  });

  it("loses nothing to a flood of denied calls, which keep a small reserve", async () => {
    await change(2_000, { audit: UPDATE });
    await world.setTime(60_000);
    await fillTo(harness.redis, LIMIT, 0.73);
    const ids = Array.from({ length: 64 }, () => randomUUID());
    for (let batch = 0; batch < 150; batch += 1) await appendDenied(world, ids);
    expect(await usedBytes(harness.redis)).toBeGreaterThan(0.79 * LIMIT);

    await runRounds();
    expect((await sizes()).sum("routine")).toBe(2_000);
    await settlesBelow(0.765);

    await fillTo(harness.redis, LIMIT, 0.95);
    await runRounds();
    expect(await bytesOfKeys(harness.redis, "*}:a:denied*")).toBeGreaterThan(0.01 * LIMIT);
  });

  it("gives the watchers of the tenant a gap for an evicted expiry", async () => {
    await world.create({ subject: "", policy: { absoluteTimeoutMs: 1 } });
    await world.reapAt(1);
    await fillTo(harness.redis, LIMIT, 0.8);

    await runRounds();

    const read = await harness.store.audit.readExpiries({
      partition: PARTITION,
      after: 0,
      limit: 1,
    });
    const owner = ownerOf({ caller: "", tenantId: "acme" });
    expect(read).toMatchObject({ entries: [], passed: 1, untraced: 0, evictedOwners: [owner] });
  });

  it("is evicted in the other partitions if one keeps failing", async () => {
    await change(10, { audit: UPDATE });
    await harness.redis.set(harness.keys.head(0).replace(/head$/, "e:q"), "of the wrong type");
    await fillTo(harness.redis, LIMIT, 0.8);

    await runRounds();

    expect(await readTrail(world, "routine")).toEqual([]);
  });

  it("includes the queue of an archive that is not being written", async () => {
    const step = { partition: PARTITION, exporter: "a", claimMs: 1, limit: 1, waitingMax: 20_000 };
    await harness.store.exportArchive({ ...step, written: undefined });
    const created = Array.from({ length: 1_000 }, (_, index) =>
      world.create({ subject: `u${index}` }),
    );
    await Promise.all((await Promise.all(created)).map((session) => world.revoke(session)));
    await fillTo(harness.redis, LIMIT, 0.9);

    await runRounds();

    const batch = await harness.store.exportArchive({ ...step, limit: 500, written: undefined });
    expect([batch?.records.length, batch?.missed]).toEqual([100, 900]);
  });

  it("includes the first release's streams, down to the reserve", async () => {
    const script = "for n = 1, 2000 do redis.call('XADD', KEYS[1], '*', 'id', ARGV[1]) end";
    for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
      const key = harness.keys.head(partition).replace(/head$/, "audit");
      await harness.redis.eval(script, 1, key, "x".repeat(200));
    }
    await fillTo(harness.redis, LIMIT, 0.99);

    await runRounds();

    const left = await bytesOfKeys(harness.redis, "*}:audit");
    expect(left / LIMIT).toBeGreaterThanOrEqual(0.05);
    expect(left / LIMIT).toBeLessThan(0.07);
    expect((await sizes()).sum("audit", "evicted")).toBe(12 * 2_000);
  });

  it("keeps security history through a minute of another application's keys", async () => {
    await change(9_000);
    await fillTo(harness.redis, LIMIT, 0.9);
    const { pass } = await startTrimmer(urls.url, { ...urls, namespace: harness.namespace });

    await expect(world.create()).rejects.toBeInstanceOf(StoreFullError);
    await pass(59_000);
    expect((await sizes()).sum("audit")).toBe(9_000);

    await pass(1_000);
    expect((await sizes()).sum("audit")).toBeLessThan(9_000);
  });

  it("keeps 1,000 logouts without a record for replay, in each generation", async () => {
    function logOut() {
      return world.revoke(world.createCommand(), { notifiesCaches: true });
    }
    await Promise.all(Array.from({ length: 1_010 }, logOut));
    await world.openGeneration();
    await logOut();

    expect((await world.events()).filter((event) => "unmatched" in event)).toHaveLength(1_001);
  });

  it("keeps a large security history if an instance starts during a spike", async () => {
    await change(16_000);
    await world.setTime(1_200_000);
    const limit = Math.round((await usedBytes(harness.redis)) / 0.7);
    await harness.redis.config("SET", "maxmemory", limit);
    await fillTo(harness.redis, limit, 0.9);

    await startTrimmer(urls.url, { ...urls, namespace: harness.namespace });

    expect((await sizes()).sum("audit")).toBe(16_000);
  });

  it("keeps security history and sessions however long a MONITOR is unread", async () => {
    await change(9_000);
    const visitor = await world.create({ subject: "" });
    const { hostname, port, username, password } = new URL(urls.adminUrl);
    const monitor = connect(Number(port), hostname);
    deployment.defer(() => void monitor.destroy());
    monitor.write(`${password === "" ? "" : `AUTH ${username} ${password}\r\n`}MONITOR\r\n`);
    await once(monitor, "readable");
    while ((await usedBytes(harness.redis)) < 0.9 * LIMIT)
      await harness.redis.exists("x".repeat(200_000));

    await expect(world.create()).rejects.toBeInstanceOf(StoreFullError);
    await runRounds({ evictUnusedAfterMs: 0 });

    expect([(await sizes()).sum("audit"), await world.outcome(visitor)]).toEqual([9_000, "valid"]);
  });

  it("loses security history at once if that history would cause a refusal", async () => {
    await change(16_000);
    await harness.redis.config(
      "SET",
      "maxmemory",
      Math.round((await usedBytes(harness.redis)) / 0.86),
    );

    await startTrimmer(urls.url, { ...urls, namespace: harness.namespace });

    expect((await world.tryCreate({ subject: "" })).kind).toBe("created");
  });

  it("gives way at once to a session that would be refused", async () => {
    await change(12_000, { audit: UPDATE });
    await fillTo(harness.redis, LIMIT, 0.86);

    expect((await world.tryCreate()).kind).toBe("created");
  });
});

describe("sessions on a Redis that they fill", () => {
  beforeEach(() => start());

  it("are refused in order, and none is deleted", async () => {
    const [visitor, user] = [await world.create({ subject: "" }), await world.create()];

    await fillTo(harness.redis, LIMIT, 0.815);
    await expect(world.create({ subject: "" })).rejects.toBeInstanceOf(StoreFullError);
    expect((await world.update(visitor)).kind).toBe("updated");

    await fillTo(harness.redis, LIMIT, 0.84);
    await expect(world.update(visitor, { expectedVersion: 2 })).rejects.toThrow(StoreFullError);
    await expect(world.tryRotate(visitor, "periodic")).rejects.toThrow(StoreFullError);
    expect((await world.tryCreate()).kind).toBe("created");

    await fillTo(harness.redis, LIMIT, 0.9);
    await runRounds();
    await expect(world.create()).rejects.toBeInstanceOf(StoreFullError);
    expect((await world.update(user)).kind).toBe("updated");
    expect(await world.outcome(visitor)).toBe("valid");
    expect((await world.revoke(user)).kind).toBe("revoked");
  });

  it.each([true, false])(
    "get the memory that a flood of updates with invalidateCaches %s would take",
    async (invalidateCaches) => {
      await change(5_000, { invalidateCaches });
      await fillTo(harness.redis, LIMIT, 0.72);
      const { store } = await startTrimming();
      const busy = await World.join(harnessOf(store));
      const user = await busy.create();
      const cart = { data: undefined, idleTimeoutMs: 3_600_000, invalidateCaches };
      function update() {
        return busy.update(user, { ...cart, request: request(randomUUID()) });
      }

      async function flood(): Promise<void> {
        for (let round = 0; round < 400; round += 1)
          await Promise.all(Array.from({ length: 100 }, update));
      }
      await expect(flood()).rejects.toBeInstanceOf(StoreFullError);

      expect((await busy.tryCreate()).kind).toBe("created");
      const demotion = await busy.update(user, { includesRecoverable: true });
      expect(demotion.kind).toBe("updated");
    },
  );

  it("do not cost a user an update if the flood was long ago", async () => {
    await change(5_000);
    await world.setTime(1_200_000);
    const user = await world.create();
    await fillTo(harness.redis, LIMIT, 0.9);
    const { store } = await startTrimming();
    const initial = store.health().historyShortfall;
    await eventually(() => store.health().historyShortfall !== initial);

    expect((await (await World.join(harnessOf(store))).update(user)).kind).toBe("updated");
  });

  it("are refused in a batch only if they are anonymous", async () => {
    await fillTo(harness.redis, LIMIT, 0.82);

    const results = await Promise.allSettled(
      ["", "ada", ""].map((subject) => world.create({ subject })),
    );

    expect(results.map(({ status }) => status)).toEqual(["rejected", "fulfilled", "rejected"]);
  });
});

describe("the keys of routine history", () => {
  async function expiryTimes(): Promise<number[]> {
    const keys = await harness.redis.keys("*}:a:routine*");
    const times = await Promise.all(keys.map((key) => harness.redis.pexpiretime(key)));
    return times.map((atMs) => atMs - START_MS);
  }

  it("expire together, soon after their newest entry's retention", async () => {
    await start({ auditRetentionMs: DAY_MS, auditLength: 3 });
    for (const [index, tenantId] of ["a", "b", "c", "a", "d", "d", "e"].entries()) {
      await world.setTime(index * 1_500_000);
      await world.create({ subject: "", tenantId, audit: { ...AUDIT, caller: `c${index % 2}` } });

      const [endsMs = 0, ...others] = new Set(await expiryTimes());
      expect(others).toEqual([]);
      expect(endsMs - index * 1_500_000).toBeGreaterThan(DAY_MS);
      expect(endsMs - index * 1_500_000).toBeLessThanOrEqual(DAY_MS + 3_610_000);
    }
  });

  it("follow a retention that was raised, also on an idle partition", async () => {
    await start({ auditRetentionMs: DAY_MS });
    await world.create({ subject: "", audit: AUDIT, policy: { absoluteTimeoutMs: 1 } });
    await world.reapAt(1);

    await runRounds({ auditRetentionMs: 2 * DAY_MS });

    expect(await expiryTimes()).toHaveLength(8);
    expect(Math.min(...(await expiryTimes()))).toBeGreaterThan(2 * DAY_MS);
    expect(await readTrail(world, "routine_expired")).toHaveLength(1);
  });
});

it("warns that the retention will fall short before it evicts anything", async () => {
  await start();
  const clock = new ManualClock();
  const { store } = await startTrimming({ clock, reapIntervalMs: 1_000 });
  async function forecast() {
    const before = store.health().historyShortfall;
    await eventually(() => (clock.advance(60_000), store.health().historyShortfall !== before));
    return store.health().historyShortfall;
  }
  // An old entry must not make the later ones look like a month's.
  for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
    await harness.setNow(partition, START_MS);
    await change(1, { partition });
    await harness.setNow(partition, START_MS + 29 * DAY_MS);
  }
  expect(await forecast()).toEqual({ security: 0, routine: 0 });

  for (let partition = 0; partition < PARTITION_COUNT; partition += 1)
    await change(400, { partition });

  expect((await forecast())?.security).toBeGreaterThan(LIMIT);
  const warning = /too small for the audit trail: .* security history.* Raise maxmemory by \d/;
  expect(log.entries.filter(({ message }) => warning.test(message))).toHaveLength(1);
  expect((await sizes()).sum("audit", "evicted")).toBe(0);
});

it("judges each primary of a cluster by its own memory", async () => {
  const cluster = await deployment.startRedis({ topology: "cluster" });
  const store = createStore(cluster.url, { reapIntervalMs: 20 });
  await store.start();
  world = await World.join(harnessOf(store));
  for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
    await change(10, { audit: UPDATE, partition });
  }
  const { admin } = cluster.servers[0];
  const own = (await admin.keys("*}:head")).length;

  await admin.config("SET", "maxmemory", 1);

  async function routineEntries(): Promise<number[]> {
    return (await store.measure()).map(({ audit }) => audit[3]?.entries ?? NaN).sort();
  }
  await eventually(async () => (await routineEntries()).lastIndexOf(0) >= own - 1);
  expect(await routineEntries()).toEqual([
    ...Array<number>(own).fill(0),
    ...Array<number>(PARTITION_COUNT - own).fill(10),
  ]);
});

it.runIf(WallClock.canStep)("logs a jump of Redis's clock, with its size", async () => {
  const clock = new WallClock(`${deployment.folder()}/clock`);
  const { url } = await deployment.startRedis({ env: clock.env });
  log = new CollectedLog();
  const { store } = await startHarness(url, { clock: systemClock, reapIntervalMs: 20, log });
  const initial = store.health().historyShortfall;
  await eventually(() => store.health().historyShortfall !== initial);
  function jumps(): string[] {
    return log.entries.flatMap(({ message }) => /clock jumped \w+ by \w+/.exec(message) ?? []);
  }

  clock.step(31 * 86_400);
  await eventually(() => jumps().length > 0);

  expect(jumps()).toEqual([expect.stringMatching(/forward by (?:31d|267839\ds)/)]);
});
