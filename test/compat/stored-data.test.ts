// Each release writes its data now, so no recorded timestamp or TTL can go stale. The release and
// the current build then each serve a copy, with the release's configuration, and must agree.

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

import type { Redis } from "ioredis";
import { beforeAll, describe, expect, it } from "vitest";

import { suiteDeployment } from "../kit/deployment/vitest.ts";
import { eventually } from "../kit/time/eventually.ts";
import { Build, CURRENT } from "./support/build.ts";
import { deploy, type Installation, type Instance } from "./support/deployment.ts";
import { loadFixture, type Fixture, type Steps } from "./support/fixture.ts";
import { RELEASES } from "./support/releases.ts";

/** The Redis database that holds an untouched copy of the release's data. */
const COPY = 1;
const PARTITION_PREFIX = /^shop:\{\w+\}:/;

/** Fields that background work writes, so that a run may or may not contain them. */
const INCIDENTAL = /^head (?:asked|witnessed|waited|scan|claim|exported|told)$/;

describe.each(RELEASES)("a deployment of release $name", { timeout: 600_000 }, ({ name }) => {
  const release = new Build(name);
  const suite = suiteDeployment();
  let fixture: Fixture;
  let installation: Installation;
  let steps: Steps;
  let written: Awaited<ReturnType<typeof inventory>>;

  beforeAll(async () => {
    fixture = await loadFixture(name);
    installation = await deploy(suite, release, fixture);
    steps = await installation.withInstance(release, "write", write);
    const { redis } = installation;
    written = await inventory(redis);
    for (const key of await redis.keys("*")) await redis.copy(key, key, "DB", COPY);
  }, 600_000);

  it("holds keys of every type that the release can write", () => {
    const { keys } = written;
    const { keyTypes } = fixture;

    expect(keyTypes.filter((type) => !keys.some((key) => type.test(key)))).toEqual([]);
    expect(keys.filter((key) => !keyTypes.some((type) => type.test(key)))).toEqual([]);
    const named = keyNamesInScripts(release);
    expect(named).toContain("log");
    expect(named.filter((start) => !keys.some((key) => key.startsWith(start)))).toEqual([]);
  });

  it("gives the same results after the upgrade, with the same files and variables", async () => {
    const before = await installation.withInstance(release, "before", runSteps);
    await installation.redis.swapdb(0, COPY);
    const after = await installation.withInstance(CURRENT, "after", runSteps);

    for (const [step, result] of before) {
      expect.soft({ result: after.get(step) }, step).toMatchObject({ result });
    }
  });

  it("uses no stored field that the current build has renamed or dropped", async () => {
    await installation.redis.flushdb();
    await installation.withInstance(CURRENT, "write", write);
    const { fields } = await inventory(installation.redis);

    const dropped = written.fields.filter((field) => !fields.includes(field));
    expect(written.fields).toContain("s: token");
    expect(dropped.filter((field) => fixture.migratedFields?.test(field) !== true)).toEqual([]);
  });

  /** Writes the data, and waits until the reaper has nothing left to change in it. */
  async function write(instance: Instance): Promise<Steps> {
    const readBack = await fixture.write(instance);
    const { redis } = instance;
    await eventually(async () => {
      const queues = await redis.keys("shop:*}:x");
      const soon = Date.now() + 60_000;
      const due = await Promise.all(
        queues.map(async (queue) => await redis.zcount(queue, 0, soon)),
      );
      return due.every((count) => count === 0);
    });
    return readBack;
  }

  async function runSteps(instance: Instance): Promise<Map<string, unknown>> {
    const results = new Map<string, unknown>();
    for (const [step, run] of Object.entries(steps)) {
      try {
        results.set(step, await run(instance));
      } catch (error) {
        expect.soft(error, `${step}, ${instance.phase} the upgrade`).toBeUndefined();
      }
    }
    return results;
  }
});

/** The keys without their partition, and their fields as "<key type> <field>". */
async function inventory(redis: Redis) {
  const keys: string[] = [];
  const fields = new Set<string>();
  for (const fullKey of await redis.keys("*")) {
    const key = fullKey.replace(PARTITION_PREFIX, "");
    keys.push(key);
    // These hashes are keyed by tenant or by session.
    if (/^(?:c|d|e:r)$/.test(key)) continue;
    for (const field of await fieldsOf(redis, fullKey)) {
      fields.add(`${key.replace(/:.*/, ":")} ${field.replace(/:.*/, "")}`);
    }
  }
  return { keys, fields: [...fields].filter((field) => !INCIDENTAL.test(field)).sort() };
}

async function fieldsOf(redis: Redis, key: string): Promise<string[]> {
  const type = await redis.type(key);
  if (type === "hash") return await redis.hkeys(key);
  if (type !== "stream") return [];
  const entries = await redis.xrange(key, "-", "+");
  return entries.flatMap(([, pairs]) => pairs.filter((_, index) => index % 2 === 0));
}

/** The beginnings of the key names that the release's Lua scripts spell out. */
function keyNamesInScripts(release: Build): string[] {
  const folder = join(release.root, "server/lua");
  const names = readdirSync(folder, { recursive: true, encoding: "utf8" })
    .filter((path) => path.endsWith(".lua"))
    .flatMap(
      (path) => readFileSync(join(folder, path), "utf8").match(/(?<=prefix \.\. ')[^']+/g) ?? [],
    );
  // Scripts probe "moving" to detect a slot migration, and never write it. Only a replay writes
  // "j:", which journal.test.ts covers.
  return [...new Set(names)].filter((start) => !["moving", "j:"].includes(start));
}
