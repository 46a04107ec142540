// When the mode for Redis Enterprise opens a generation, and what it then replays (P-155 to P-158).

import { mkdirSync, readdirSync, renameSync, rmdirSync } from "node:fs";
import { join } from "node:path";

import { VOID_MAPPING } from "#server/session/foreign-id.ts";
import { createScriptClient } from "#server/store/redis/connection/create-client.ts";
import { parseRedisUrl } from "#server/store/redis/connection/redis-url.ts";
import { TrustMode } from "#server/store/redis/connection/trust-mode.ts";
import { JournalDirectory } from "#server/store/redis/journal/journal-directory.ts";
import { eventLine } from "#server/store/redis/journal/segment.ts";
import { readRestoredData } from "#server/store/redis/restored-data.ts";
import { createKeySpace } from "#server/store/redis/scripts/keys.ts";
import { loadScript } from "#server/store/redis/scripts/script-loader.ts";
import { describe, expect, inject, it, vi } from "vitest";

import { deployment } from "../../../kit/deployment/vitest.ts";
import { EnterpriseRedis } from "../../../kit/redis/enterprise.ts";
import { beforeScriptCalls } from "../../../kit/redis/provider-rewrites.ts";
import { dumpKeys, rollBackTo } from "../../../kit/redis/snapshots.ts";
import { ManualClock } from "../../../kit/time/manual-clock.ts";
import { freshDigest, PARTITION, TENANT, type World } from "../../contract/world.ts";
import { joinWorld } from "../fixtures.ts";
import { enterprise } from "./fixtures.ts";

/** Starts two stores, which pull only when a test does. */
async function startPair() {
  const service = await EnterpriseRedis.start(deployment);
  const { url } = await service.endpoint();
  const options = { enterprise, namespace: deployment.namespace };
  const { world: one, harness } = await joinWorld(url, options);
  const { world: other } = await joinWorld(url, options);
  return { service, one, other, url, options, harness, head: harness.keys.head(PARTITION) };
}

/** Creates a session that no later login evicts. */
function logIn(world: World) {
  return world.create({ subject: freshDigest() });
}

async function writeEvents(world: World, count: number): Promise<void> {
  for (let event = 0; event < count; event += 1) await world.revoke(await logIn(world));
}

async function generationOf(world: World): Promise<number> {
  return (await world.head()).generation;
}

/** Writes a segment with revocations of a session that Redis does not have. */
async function writeSegment(
  directory: JournalDirectory,
  positions: readonly { generation: number; sequence: number }[],
): Promise<void> {
  const effect = { event: "event", session: "unknown", reason: "user-logout", entity: "user" };
  const lines = positions.map((position) =>
    eventLine({ revision: { partition: PARTITION, ...position }, atMs: Date.now(), effect }),
  );
  await directory.replace(directory.segmentName(Date.now()), lines.join(""));
}

describe("a failover", () => {
  it("to another process gets a new generation before the first write, with no witness", async () => {
    const { service, one } = await startPair();
    const session = await logIn(one);
    await service.replicate();
    await service.failOver("another process");

    await one.revoke(session);

    expect((await one.events())[0]?.revision.generation).toBeGreaterThan(one.start.generation);
  });

  it.each([1, 2, 5])("whose 2 lost positions get %d other events is repaired", async (count) => {
    const { service, one, other } = await startPair();
    const [loggedOut, promoted] = [await logIn(one), await logIn(one)];
    const before = await one.rotate(await logIn(one), "login");
    await service.replicate();
    await one.revoke(loggedOut);
    await one.rotate(promoted, "login");
    await service.failOver("the same process");
    const after = await other.rotate(await logIn(other), "login");
    await writeEvents(other, count - 1);

    // This reply can have a later revision, which says nothing about the lost ones.
    await one.state(before);
    const generation = await generationOf(one);

    expect(await generationOf(other)).toBe(generation);
    const outcomes = [loggedOut, promoted, before, after].map((each) => other.outcome(each));
    expect(await Promise.all(outcomes)).toEqual(["revoked", "revoked", "valid", "valid"]);
    const reused = await one.store.log.pull(PARTITION, { ...one.start, sequence: 2 }, 1);
    expect(reused.verdict).toBe("history-forked");
  });

  it("that loses a repair as well is repaired again from the journal", async () => {
    const { service, other, url, options } = await startPair();
    const journaled = { ...options, journalPath: deployment.folder(), rememberForMs: 500 };
    const { world: one } = await joinWorld(url, journaled);
    const session = await logIn(one);
    await service.replicate();
    await one.revoke(session);
    await service.failOver("the same process");
    await writeEvents(other, 2);
    await service.replicate();
    await one.head();
    await one.elapse(600);

    await service.failOver("another process");
    await one.head();

    expect(await other.outcome(session)).toBe("revoked");
  });

  it("gets one generation from a journal that is ahead, and none from later restarts", async () => {
    const { service, other, url, options } = await startPair();
    const journaled = { ...options, journalPath: deployment.folder() };
    async function restart(work?: (world: World) => Promise<unknown>): Promise<number> {
      const { world } = await joinWorld(url, journaled);
      await work?.(world);
      await world.store.close();
      return world.start.generation;
    }
    for (const reusedCount of [0, 2]) {
      const session = await logIn(other);
      await service.replicate();
      const before = await restart((world) => world.revoke(session));
      await service.failOver("the same process");
      await writeEvents(other, reusedCount);

      const after = await restart();

      expect(after).toBeGreaterThan(before);
      expect(await restart()).toBe(after);
      expect(await other.outcome(session)).toBe("revoked");
    }
  });

  it("to another process makes no replay compare the events that Redis kept", async () => {
    const { service, one, other } = await startPair();
    await writeEvents(one, 1);
    await service.replicate();
    await writeEvents(one, 2);
    await service.failOver("another process");
    const generation = await generationOf(other);

    expect(await generationOf(one)).toBe(generation);
    expect(await one.events()).toHaveLength(1);
  });

  it.each([
    ["the same process", 1],
    ["the same process", 3],
    ["another process", 1],
  ] as const)(
    "to %s with %d older events in the positions of 2 logouts is repaired",
    async (to, count) => {
      const { service, one, other, harness } = await startPair();
      const sessions = [await logIn(one), await logIn(one)];
      const common = await dumpKeys(harness.redis, harness.namespace);
      await writeEvents(other, count);
      await service.replicate();
      await rollBackTo(harness, common);
      for (const session of sessions) await one.revoke(session);
      await one.head();

      await service.failOver(to);
      await one.head();

      for (const session of sessions) expect(await one.outcome(session)).toBe("revoked");
    },
  );

  it("to an older event in the position of a replayed logout is repaired", async () => {
    const { service, one, other, harness } = await startPair();
    const [replayed, later] = [await logIn(one), await logIn(one)];
    await service.replicate();
    await one.revoke(replayed);
    await service.failOver("another process");
    await other.head();
    const common = await dumpKeys(harness.redis, harness.namespace);
    await writeEvents(other, 1);
    await service.replicate();
    await rollBackTo(harness, common);
    await one.head();
    await one.revoke(later);
    await one.head();

    await service.failOver("another process");
    await one.head();

    expect([await one.outcome(replayed), await one.outcome(later)]).toEqual(["revoked", "revoked"]);
  });

  it("that loses an import voids it if a later cutoff covers it", async () => {
    const { service, one, other } = await startPair();
    await service.replicate();
    const mapping = { partition: PARTITION, mappingKey: freshDigest() };
    const [issued, { sessionId }] = [await one.head(), await logIn(one)];
    const written = { ...mapping, sessionId, keepMs: 3_600_000 };
    const owner = { tenantId: TENANT, clientId: "", subject: "ada" };
    const imported = { ...written, ...owner, issued, createdAtMs: 1 };
    await one.store.sessions.upsertImportMapping({ ...written, imported });
    await writeEvents(one, 1);
    await service.failOver("the same process");
    await other.revokeScope({ kind: "all" });

    await one.head();
    await other.head();

    expect(await other.store.sessions.upsertImportMapping(mapping)).toBe(VOID_MAPPING);
  });

  it("is repaired from a journal whose last event came after it", async () => {
    const { service, other, url, options } = await startPair();
    const journaled = { ...options, journalPath: deployment.folder() };
    const { world: one } = await joinWorld(url, journaled);
    const session = await logIn(one);
    await service.replicate();
    await one.revoke(session);
    await service.failOver("the same process");
    await writeEvents(other, 1);
    await writeEvents(one, 1);
    await one.store.close();

    await joinWorld(url, journaled);

    expect(await other.outcome(session)).toBe("revoked");
  });

  it("is repaired from a journal that becomes readable after the start", async () => {
    const { service, other, url, options } = await startPair();
    const journaled = { ...options, journalPath: deployment.folder() };
    const { world: one } = await joinWorld(url, journaled);
    const session = await logIn(one);
    await service.replicate();
    await one.revoke(session);
    await service.failOver("the same process");
    await writeEvents(other, 1);
    await writeEvents(one, 1);
    await one.store.close();
    const paths = readdirSync(journaled.journalPath).map((at) => join(journaled.journalPath, at));
    for (const path of paths) {
      renameSync(path, `${path}.aside`);
      mkdirSync(path);
    }
    const { world: restarted } = await joinWorld(url, journaled);
    expect(await other.outcome(session)).toBe("valid");

    for (const path of paths) {
      rmdirSync(path);
      renameSync(`${path}.aside`, path);
    }
    await restarted.elapse(60_000);
    await restarted.head();

    expect(await other.outcome(session)).toBe("revoked");
  });

  it("gets one generation from a journal that is ahead and stays partly unreadable", async () => {
    const { other, url, options } = await startPair();
    const journalPath = deployment.folder();
    const directory = new JournalDirectory(journalPath, options.namespace);
    await writeSegment(directory, [{ generation: 2 ** 52, sequence: 1 }]);
    mkdirSync(join(journalPath, directory.segmentName(2)));
    const { world } = await joinWorld(url, { ...options, journalPath });

    await world.elapse(60_000);

    expect(world.start.generation).toBeGreaterThan(other.start.generation);
    expect(await generationOf(world)).toBe(world.start.generation);
  });

  it("is repaired from the last of many journals", async () => {
    const { service, other, url, options } = await startPair();
    const [journalPath, session] = [deployment.folder(), await logIn(other)];
    const { world: one } = await joinWorld(url, { ...options, journalPath });
    await service.replicate();
    await one.revoke(session);
    await one.store.close();
    await service.failOver("the same process");
    await writeEvents(other, 1);
    const paths = [...Array.from({ length: 8 }, () => deployment.folder()), journalPath];
    const otherJournals = paths.map((path) => new JournalDirectory(path, options.namespace));
    for (const [index, directory] of otherJournals.slice(0, -1).entries()) {
      const sequences = Array.from({ length: 500 }, (_, at) => at + 1);
      await writeSegment(
        directory,
        sequences.map((sequence) => ({ generation: index + 1, sequence })),
      );
    }

    await joinWorld(url, { ...options, otherJournals });

    expect(await other.outcome(session)).toBe("revoked");
  });

  it("is repaired from a journal that returns after 20 generations", async () => {
    const { service, other, url, options } = await startPair();
    const journaled = { ...options, journalPath: deployment.folder() };
    const { world: one } = await joinWorld(url, journaled);
    const session = await logIn(one);
    await service.replicate();
    await one.revoke(session);
    await one.store.close();
    await service.failOver("another process");
    for (let count = 0; count < 20; count += 1) await other.openGeneration();

    await joinWorld(url, journaled);

    expect(await other.outcome(session)).toBe("revoked");
  });

  it("that was repaired is not reported again after another failover and a restart", async () => {
    const { service, url, options } = await startPair();
    const journaled = { ...options, journalPath: deployment.folder() };
    const { world } = await joinWorld(url, journaled);
    for (const lostCount of [1, 0]) {
      await writeEvents(world, 1);
      await service.replicate();
      await writeEvents(world, lostCount);
      await service.failOver("another process");
    }
    const generation = await generationOf(world);
    await world.store.close();

    const { world: restarted } = await joinWorld(url, journaled);

    expect(restarted.start.generation).toBe(generation);
    expect(restarted.store.health().rollbackEvidence).toEqual([]);
  });

  it("is repaired from a journal although the replay trims the log", async () => {
    const { service, other, url, options } = await startPair();
    const journaled = { ...options, journalPath: deployment.folder() };
    const { world: one } = await joinWorld(url, journaled);
    const [early, late] = [await logIn(one), await logIn(one)];
    await service.replicate();
    await one.revoke(early);
    await writeEvents(one, 13);
    await one.revoke(late);
    await one.store.close();
    await service.failOver("the same process");
    await writeEvents(other, 15);

    // The first batch trims the revision at which the second one begins.
    await joinWorld(url, { ...journaled, logRetention: 4 });

    expect([await other.outcome(early), await other.outcome(late)]).toEqual(["revoked", "revoked"]);
  });

  it("that is found late repeats the replay of a journal", async () => {
    const { service, other, url, options, harness, head } = await startPair();
    const journalPath = deployment.folder();
    const { world: one } = await joinWorld(url, { ...options, journalPath });
    const session = await logIn(one);
    await service.replicate();
    await one.revoke(session);
    await one.store.close();
    await service.failOver("the same process");
    await writeEvents(other, 1);
    for (const name of readdirSync(journalPath))
      await harness.redis.set(head.replace(/head$/, `j:${name}`), 100);

    await joinWorld(url, { ...options, journalPath });

    expect(await other.outcome(session)).toBe("revoked");
  });

  it("that loses only the logout of a session before its import is repaired", async () => {
    const { service, one, other } = await startPair();
    const mapping = { partition: PARTITION, mappingKey: freshDigest() };
    await service.replicate();
    const logout = { ...mapping, sessionId: VOID_MAPPING, keepMs: 3_600_000 };
    await one.store.sessions.upsertImportMapping(logout);
    await service.failOver("the same process");
    await writeEvents(other, 1);

    await other.openGeneration();
    await one.head();

    expect(await other.store.sessions.upsertImportMapping(mapping)).toBe(VOID_MAPPING);
  });

  it.each(["memory", "a journal"])(
    "records no kept event from %s as lost for imports",
    async (source) => {
      const { service, other, url, options, harness, head } = await startPair();
      const journaled = { ...options, journalPath: deployment.folder() };
      const { world: one } = await joinWorld(url, source === "memory" ? options : journaled);
      await one.rotate(await logIn(one), "login");
      const session = await logIn(one);
      await service.replicate();
      await one.revoke(session);
      await service.failOver("the same process");
      await writeEvents(other, 1);

      await one.head();

      const fields = await harness.redis.hkeys(head.replace(/head$/, "l"));
      expect(fields.filter((field) => field.startsWith("s:"))).toEqual([`s:${session.sessionId}`]);
    },
  );

  it("that loses an empty generation makes older positions uncertain", async () => {
    const { service, one } = await startPair();
    await writeEvents(one, 1);
    await service.replicate();
    await one.openGeneration();

    await service.failOver("another process");

    expect((await one.store.log.pull(PARTITION, one.start, 1)).verdict).toBe("history-forked");
  });

  it("back to the old primary and its old data is refused for a second, and then repaired", async () => {
    const { service, one, harness, head } = await startPair();
    const session = await logIn(one);
    await harness.redis.hincrby(head, "opened", -10_000);
    await service.replicate();
    await service.failOver("another process");
    await one.revoke(session);
    await service.failOver("another process");

    await expect(one.head()).rejects.toThrow(/DEPOSED/);
    await one.elapse(1_000);

    expect(await one.outcome(session)).toBe("revoked");
  });
});

it("instances with and without the mode share one generation", async () => {
  const { namespace } = deployment;
  const { world: plain } = await joinWorld(undefined, { namespace });
  const { world: other } = await joinWorld(undefined, { namespace, enterprise });

  for (const world of [plain, other, plain, other]) {
    await writeEvents(world, 1);
    expect(await generationOf(world)).toBe(plain.start.generation);
  }
});

it("an instance that may not read the replication id opens no generation against others", async () => {
  const { admin, port } = await deployment.startRedis();
  const rules = ["on", "nopass", "~*", "&*", "+@all", "-info", "+info|memory", "+info|server"];
  await admin.acl("SETUSER", "narrow", ...rules);
  const { namespace } = deployment;
  const { world: plain } = await joinWorld(`redis://127.0.0.1:${port}`, { namespace });

  await expect(
    joinWorld(`redis://narrow:any@127.0.0.1:${port}`, { namespace, enterprise }),
  ).rejects.toThrow(/Cannot read the revocation log/);

  expect(await generationOf(plain)).toBe(plain.start.generation);
});

it("a restore sees 256 forks, and their count stays at the 16 that older releases expect", async () => {
  const { one, harness, head } = await startPair();

  for (let count = 0; count < 260; count += 1) await one.openGeneration();

  const fields = await harness.redis.hkeys(head);
  expect(fields.filter((field) => /^fork:\d/.test(field))).toHaveLength(256);
  expect(await harness.redis.hget(head, "fork:count")).toBe("16");
  const data = await readRestoredData(harness.redis, harness.keys);
  expect(data?.gaps.map(({ untilMs }) => untilMs)).toContain((await generationOf(one)) / 1_000);
});

it("data that has dropped a fork without the mode keeps its sessions with the mode", async () => {
  const options = { namespace: deployment.namespace, journalPath: deployment.folder() };
  const { world: plain } = await joinWorld(undefined, options);
  const session = await plain.rotate(await logIn(plain), "login");
  for (let count = 0; count < 20; count += 1) await plain.openGeneration();
  await plain.store.close();

  const { world } = await joinWorld(undefined, { ...options, enterprise });

  expect(await world.outcome(session)).toBe("valid");
});

/** Simulates instances that run the real pull script once a second, on a manual clock. */
async function startFleet(size: number) {
  const [clock, { namespace }] = [new ManualClock(), deployment];
  const target = parseRedisUrl(inject("redisUrl"));
  const client = createScriptClient(target, { name: "fleet", commandTimeoutMs: 10_000 });
  deployment.defer(client.disconnect.bind(client));
  await client.connect();
  const withClock = beforeScriptCalls(
    "if words[1] == 'TIME' then return { real.call('HGET', KEYS[1], 'time'), '0' } end",
  );
  const digest = await client.script("LOAD", withClock([loadScript("pull_revocations")]).join());
  const callBuffer = client.callBuffer.bind(client);
  vi.spyOn(client, "callBuffer").mockImplementation((name: string, ...args: unknown[]) =>
    callBuffer(name, String(digest), ...(args.slice(1) as string[])),
  );
  const head = createKeySpace(namespace).head(0);
  const command = JSON.stringify({ partition: 0, lmax: 3_000, above: 0 });
  const call = { partition: 0, keys: [head], args: [100, "", command, 0, 0, 0] };
  function start(): TrustMode {
    return new TrustMode(target, { enterprise, namespace, clock });
  }
  const instances = Array.from({ length: size }, start);
  /** The second in which each generation was first seen. */
  const opened = new Map<unknown, number>();
  let second = 0;
  async function run(seconds: number, pulling = instances): Promise<void> {
    for (const end = second + seconds; second < end; second += 1) {
      await client.hset(head, "time", 1_800_000_000 + second);
      const pulls = pulling.map((each) => each.callScript(client, "pull_revocations", call));
      for (const [, generation] of (await Promise.all(pulls)) as unknown[][]) {
        if (!opened.has(generation)) opened.set(generation, second);
      }
      clock.advance(1_000);
    }
  }
  return { client, head, instances, start, run, openedAt: () => [...opened.values()] };
}

it("a generation from the last second of a gap serves its request", async () => {
  const { client, head, instances, start, run, openedAt } = await startFleet(1);
  await run(70);
  await client.hset(head, "rid", "another");
  await run(1);

  instances.push(start());
  await run(130);

  expect(openedAt()).toEqual([0, 70]);
});

describe("a fleet of 100 instances", () => {
  it("opens one generation after a stall, defers the next, and settles", async () => {
    const { run, openedAt } = await startFleet(100);
    await run(65);

    for (let stall = 0; stall < 4; stall += 1) {
      await run(5, []);
      await run(5);
    }
    await run(100);

    expect(openedAt()).toEqual([0, 70, 130]);
  });

  it("opens one generation a minute during a rolling restart, and settles", async () => {
    const { instances, start, run, openedAt } = await startFleet(100);

    for (const index of instances.keys()) {
      instances[index] = start();
      await run(1);
    }
    await run(90);

    expect(openedAt()).toEqual([0, 60, 120]);
  });
});

it("generations become rare if each causes a stall, but another gap waits only a minute", async () => {
  const { run, openedAt } = await startFleet(2);
  await run(5);

  for (const count of [1, 2, 3, 4]) {
    await run(2, []);
    for (let left = 500; left > 0 && openedAt().length === count; left -= 1) await run(1);
  }
  for (const seconds of [30, 200]) {
    await run(2, []);
    await run(seconds);
  }

  expect(openedAt()).toEqual([0, 60, 180, 420, 900, 960]);
});

it.each(["its instance stops", "Redis loses it"])(
  "a deferred generation opens even if %s",
  async (fault) => {
    const { client, head, instances, start, run, openedAt } = await startFleet(1);
    await run(10);
    instances.push(start());
    await run(1);

    if (fault === "its instance stops") instances.pop();
    else await client.hdel(head, "due");
    await run(200);

    expect(openedAt()).toEqual([0, 60]);
  },
);
