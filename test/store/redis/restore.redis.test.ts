// The checks that `coatcheck restore` makes before it trusts journals.

import {
  appendFileSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";

import { silentLog } from "#server/base/log.ts";
import { PARTITION_COUNT } from "#server/session/partition.ts";
import { JournalDirectory } from "#server/store/redis/journal/journal-directory.ts";
import { Journal } from "#server/store/redis/journal/journal.ts";
import { SEGMENT_BYTES } from "#server/store/redis/journal/segment.ts";
import { applyJournals, revokeEverything } from "#server/store/redis/restore.ts";
import { beforeEach, describe, expect, inject, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { withLeastPrivilege } from "../../kit/redis/acl.ts";
import { backUp, dumpKeys, rollBackTo } from "../../kit/redis/snapshots.ts";
import type { RedisServer } from "../../kit/redis/start-redis.ts";
import { ManualClock } from "../../kit/time/manual-clock.ts";
import { PARTITION, World } from "../contract/world.ts";
import { startHarness } from "./fixtures.ts";

const url = inject("redisUrl");
const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;

let folder: string;

beforeEach(() => {
  folder = deployment.folder();
});

/** Runs an instance with a journal until it has seen every partition and one session. */
async function run(clock = new ManualClock()) {
  const harness = await startHarness(url, { journalPath: folder, clock });
  await (await World.join(harness)).create();
  for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
    await harness.store.log.pull(partition, undefined, 1);
  }
  await harness.store.close();
  const { namespace } = harness;
  const options = { url, namespace, maxStalenessMs: 3_000, logRetention: 10_000 };
  return { ...harness, options, apply: (path = folder) => applyJournals(options, [path]) };
}

describe("applying journals", () => {
  it("changes nothing if the oldest journal began after the backup", async () => {
    const { apply, redis, namespace } = await run(new ManualClock(Date.now() + 600_000));
    const before = await dumpKeys(redis, namespace);

    await expect(apply()).rejects.toMatchObject({
      isIncomplete: true,
      message: expect.stringMatching(/journal began at .*, after the backup of /) as unknown,
    });

    expect(await dumpKeys(redis, namespace)).toEqual(before);
  });

  it("opens a generation only for voters, because it gives every watcher a gap", async () => {
    const { apply, options, redis, namespace } = await run();
    const heads = await redis.keys(`${namespace}*}:head`);
    async function generations() {
      return await Promise.all(heads.map((head) => redis.hget(head, "gen")));
    }
    const before = await generations();
    // This stands for a running instance, which confirms that Redis has lost nothing.
    for (const head of heads) await redis.hset(head, "witnessed", 1_000);

    await apply();

    expect(before.filter((generation) => generation !== null)).toHaveLength(PARTITION_COUNT);
    expect(await generations()).toEqual(before);

    const election = JSON.stringify({ generation: "1", rid: "0f" });
    for (const head of heads) await redis.hset(head, "witnessed", 1_000, "elected", election);
    await revokeEverything(options);

    expect((await generations()).filter((generation) => before.includes(generation))).toEqual([]);
  });

  it("applies only the lost event to a backup whose log has aged out", async () => {
    const harness = await startHarness(url, { journalPath: folder, logRetentionMs: 1_000 });
    const world = await World.join(harness);
    const [aged, lost] = [await world.create(), await world.create()];
    await world.revoke(aged);
    await world.store.sessions.reap(PARTITION, 1);
    await harness.setNow(PARTITION, Date.now() + 10_000);
    await world.store.sessions.reap(PARTITION, 1);
    expect((await world.store.log.pull(PARTITION, world.start, 1)).verdict).toBe("too-old");
    const backup = await dumpKeys(harness.redis, harness.namespace);
    await world.revoke(lost);
    await harness.store.close();
    await rollBackTo(harness, backup);

    const options = { url, namespace: harness.namespace, maxStalenessMs: 3_000 };
    const restored = await applyJournals({ ...options, logRetention: 10_000 }, [folder]);

    expect(restored.revocations).toBe(1);
  });

  it("ignores a loss that is older than any session", async () => {
    const { apply, namespace } = await run();
    const marker = join(folder, `${namespace.slice(0, -1)}.lost.incomplete`);
    writeFileSync(marker, "");
    await expect(apply()).rejects.toMatchObject({ isIncomplete: true });

    utimesSync(marker, new Date(), new Date(Date.now() - DAY_MS));

    expect(await apply()).toMatchObject({ revocations: 0 });
  });

  it("counts a journal whose only file is empty as incomplete", async () => {
    const { apply } = await run();
    for (const name of readdirSync(folder)) writeFileSync(join(folder, name), "");

    await expect(apply()).rejects.toMatchObject({ isIncomplete: true });
  });

  it("refuses the journal of another deployment", async () => {
    const { apply, redis, keys } = await run();
    await redis.hset(keys.head(0), "deployment", "another");

    await expect(apply()).rejects.toThrow(/belongs to another deployment/);
  });

  it("refuses a directory that is missing or holds no journal", async () => {
    const { apply } = await run();

    await expect(apply(join(folder, "missing"))).rejects.toThrow(/Cannot read .* \(ENOENT\)/);
    await expect(apply(mkdtempSync(join(folder, "x")))).rejects.toThrow(/no revocation journal/);
  });
});

describe("a journal that lost events a month ago, with sessions of 400 days", () => {
  const lossMs = Date.now() - 30 * DAY_MS;
  let server: RedisServer;

  beforeEach(async () => {
    server = await deployment.startRedis();
  });

  /** Runs a journal three times. The second run writes large events at the time of the loss. */
  async function writeJournal(events: number) {
    // The journal itself is older than every backup.
    const clock = new ManualClock(lossMs - 2 * DAY_MS);
    for (const count of [0, events, 0]) {
      const journal = new Journal({
        ...{ clock, log: silentLog, directory: new JournalDirectory(folder, "t:") },
        ...{ bytesMax: 4 * SEGMENT_BYTES, storeNowMs: () => lossMs, isReplaying: () => false },
      });
      await journal.start();
      journal.updateState({ lifetimeMs: 400 * DAY_MS });
      for (let sequence = 1; sequence <= count; sequence += 1) {
        const effect = { event: "e", reason: "admin", entity: "admin", session: "0".repeat(24) };
        journal.append({
          ...{ revision: { partition: 0, generation: 1, sequence }, atMs: lossMs },
          effect: { ...effect, padding: "x".repeat(SEGMENT_BYTES / 2) },
        });
        await journal.flushed();
      }
      await journal.close();
      clock.advance(2 * DAY_MS);
    }
  }

  /** Writes a marker as 88e20c3d does: an empty file with the time of the loss. */
  async function mark(name: string) {
    await writeJournal(1);
    const marker = join(folder, `t.${name}.incomplete`);
    writeFileSync(marker, "");
    utimesSync(marker, new Date(lossMs), new Date(lossMs));
  }

  function hasEvents(name: string) {
    return statSync(join(folder, name)).size > SEGMENT_BYTES / 2;
  }

  async function damageJournal(change: (path: string) => void) {
    await writeJournal(1);
    change(join(folder, readdirSync(folder).find(hasEvents) ?? ""));
  }

  const LOSSES = {
    "the size limit": () => writeJournal(12),
    "a failed write": () => mark("lost"),
    "a missing file": () => damageJournal(rmSync),
    "a damaged file": () =>
      damageJournal((path) => {
        appendFileSync(path, "damage\n");
      }),
  };

  /** Starts an instance, which opens every partition. */
  async function start(journalPath?: string) {
    const harness = await startHarness(server.url, { namespace: "t:", journalPath });
    await World.join(harness);
    for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
      await harness.store.log.pull(partition, undefined, 1);
    }
    await harness.store.close();
    return harness;
  }

  /** Restores a backup from today, in which one partition may be from another time. */
  async function restoreBackup(partitionMs?: number) {
    const harness = await start();
    if (partitionMs !== undefined) await harness.setNow(7, partitionMs);
    await (
      await backUp(server)
    )();
  }

  async function apply() {
    const options = { namespace: "t:", maxStalenessMs: 3_000, logRetention: 10_000 };
    return await applyJournals({ ...options, url: await withLeastPrivilege(server.url) }, [folder]);
  }

  describe.each(Object.entries(LOSSES))("through %s", (_cause, lose) => {
    beforeEach(lose);

    it("covers a backup from today, also in a second run", async () => {
      await restoreBackup();

      expect(await apply()).toMatchObject({ revocations: 0 });
      expect(await apply()).toMatchObject({ revocations: 0 });
    });

    it("does not cover one older partition, also after an instance has used it", async () => {
      await restoreBackup(lossMs - DAY_MS);
      await expect(apply()).rejects.toMatchObject({ isIncomplete: true });

      await start();

      await expect(apply()).rejects.toThrow(/t\.[\w.-]+ (records|is)/);
    });
  });

  it.each([
    [4, "rejected"],
    [6, "fulfilled"],
  ])("allows for clock error: a backup %i minutes later is %s", async (minutes, status) => {
    await mark("overflow");
    await restoreBackup(lossMs + minutes * MINUTE_MS);

    expect(await Promise.allSettled([apply()])).toMatchObject([{ status }]);
  });

  it("does not cover a backup from the hour in which a missing file could have grown", async () => {
    await damageJournal(rmSync);
    await restoreBackup(lossMs + 59 * MINUTE_MS);

    await expect(apply()).rejects.toThrow(/is missing/);
  });

  it("does not cover any backup if the end of the loss is unknown", async () => {
    await mark("a1B2c3D4");
    await restoreBackup();

    await expect(apply()).rejects.toThrow(/slow disk/);
  });

  it("does not cover a backup whose clock was ahead", async () => {
    await mark("lost");
    const harness = await start();
    for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
      await harness.setNow(partition, Date.now() + DAY_MS);
    }

    await expect(apply()).rejects.toThrow(/a write failed/);
  });

  it.each([
    ["an ordinary failover", MINUTE_MS, "fulfilled"],
    ["what may have been a restore", DAY_MS, "rejected"],
  ])("weighs %s before writes failed", async (_event, gapMs, status) => {
    await mark("lost");
    const { redis, keys } = await start();
    const openedMs = lossMs - DAY_MS;
    await redis.hset(keys.head(7), {
      ...{ "fork:first": 1, "fork:count": 1 },
      ...{ "fork:1": `0:${openedMs * 1000}`, "until:1": openedMs - gapMs },
    });

    expect(await Promise.allSettled([apply()])).toMatchObject([{ status }]);
  });

  it.each([
    ["from today", undefined, []],
    ["from before the loss", lossMs - DAY_MS, ["restarted"]],
  ])("makes an instance give the same advice for a backup %s", async (_age, atMs, evidence) => {
    await mark("overflow");
    await restoreBackup(atMs);

    const { rollbackEvidence: wentBack = [], journal } = (await start(folder)).store.health();

    expect(wentBack.filter((found) => found !== "journal")).toEqual(evidence);
    expect(journal).toMatchObject({ isIncomplete: true, lossUntilMs: lossMs + 5 * MINUTE_MS });
  });
});
