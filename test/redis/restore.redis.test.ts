// The checks that `coatcheck restore` makes before it trusts journals.

import { mkdtempSync, readdirSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { PARTITION_COUNT } from "#server/session/partition.js";
import { applyJournals } from "#server/store/redis/restore.js";
import { afterEach, beforeEach, describe, expect, inject, it } from "vitest";

import { ManualClock } from "../../fixtures/manual-clock.js";
import { createRedisHarness, type RedisHarness } from "../../fixtures/redis-harness.js";
import { PARTITION, World } from "../contract/world.js";
import { dump, loseSince } from "../support/redis-dump.js";

const url = inject("redisUrl");
const DAY_MS = 86_400_000;

let folder: string;
const harnesses: RedisHarness[] = [];

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "coatcheck-journal-"));
});

afterEach(async () => {
  for (const harness of harnesses.splice(0)) await harness.close();
  rmSync(folder, { recursive: true });
});

/** Runs an instance with a journal until it has seen every partition and one session. */
async function run(clock = new ManualClock()) {
  const harness = await createRedisHarness(url, { journalPath: folder, clock });
  harnesses.push(harness);
  await (await World.join(harness)).create();
  for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
    await harness.store.log.pull(partition, undefined, 1);
  }
  await harness.store.close();
  const { namespace } = harness;
  const options = { url, namespace, maxStalenessMs: 3_000, logRetention: 10_000 };
  return { ...harness, apply: (path = folder) => applyJournals(options, [path]) };
}

describe("applying journals", () => {
  it("changes nothing if the oldest journal began after the backup", async () => {
    const { apply, redis, namespace } = await run(new ManualClock(Date.now() + 600_000));
    const before = await dump(redis, namespace);

    await expect(apply()).rejects.toMatchObject({
      isIncomplete: true,
      message: expect.stringMatching(/journal began at .*, after the backup of /) as unknown,
    });

    expect(await dump(redis, namespace)).toEqual(before);
  });

  it("applies only the lost event to a backup whose log has aged out", async () => {
    const harness = await createRedisHarness(url, { journalPath: folder, logRetentionMs: 1_000 });
    harnesses.push(harness);
    const world = await World.join(harness);
    const [aged, lost] = [await world.create(), await world.create()];
    await world.revoke(aged);
    await world.store.sessions.reap(PARTITION, 1);
    await harness.setNow(PARTITION, Date.now() + 10_000);
    await world.store.sessions.reap(PARTITION, 1);
    expect((await world.store.log.pull(PARTITION, world.start, 1)).verdict).toBe("too-old");
    const backup = await dump(harness.redis, harness.namespace);
    await world.revoke(lost);
    await harness.store.close();
    await loseSince(harness, backup);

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
