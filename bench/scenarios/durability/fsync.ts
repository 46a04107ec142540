import { systemClock } from "#server/base/clock.js";
import { createRedisStore } from "#server/store/redis/redis-store.js";
import type { Store } from "#server/store/store.js";

import { startRedis, type RedisServer } from "../../../test/kit/redis/start-redis.js";
import { countKills, withBusyDisk } from "../../load/fsync-kills.js";
import { creationOf, makeSession, revocationOf, validationOf } from "../../load/store-commands.js";

/*
 * Measures what `appendfsync always` costs against `everysec`, operation by operation and
 * in turns, and with `--kills n` counts the acknowledged revocations that a kill -9
 * loses under load on the disk. The verdict depends on the machine and its disk.
 */

const ROUNDS = 3;
const CALLS = 2_000;
const CONCURRENCY = 50;
const SETTINGS = ["everysec", "always"] as const;

type Setting = (typeof SETTINGS)[number];
type Rates = Record<"create" | "validate" | "revoke", number>;

async function main(): Promise<void> {
  const [option, count = "20"] = process.argv.slice(2);
  if (option === "--kills") {
    await killAll(Number(count));
  } else {
    await compare();
  }
}

async function compare(): Promise<void> {
  const rates: Record<Setting, Rates[]> = { everysec: [], always: [] };
  for (let round = 0; round < ROUNDS; round += 1) {
    for (const setting of SETTINGS) {
      const measured = await measure(setting);
      rates[setting].push(measured);
      const told = Object.entries(measured).map(([name, rate]) => `${name} ${rate.toFixed(0)}/s`);
      console.log(`round ${round + 1}  ${setting.padEnd(8)}  ${told.join("  ")}`);
    }
  }
  for (const operation of ["create", "validate", "revoke"] as const) {
    const ratio = median(rates.always, operation) / median(rates.everysec, operation);
    console.log(`${operation}: always / everysec = ${ratio.toFixed(2)}`);
  }
}

async function measure(setting: Setting): Promise<Rates> {
  const redis = await startRedis({ config: { appendonly: "yes", appendfsync: setting } });
  const store = await openStore(redis);
  try {
    const sessions = Array.from({ length: CALLS }, (_none, index) => makeSession(index));
    const create = await rate(async (index) => {
      await store.sessions.create(creationOf(sessions[index] ?? makeSession(index)));
    });
    const validate = await rate(async (index) => {
      await store.sessions.validate(validationOf(sessions[index] ?? makeSession(index)));
    });
    const revoke = await rate(async (index) => {
      await store.sessions.revoke(revocationOf(sessions[index] ?? makeSession(index)));
    });
    return { create, validate, revoke };
  } finally {
    await store.close();
    await redis.close();
  }
}

/** Counts what kills lose. `always` may lose nothing. */
async function killAll(kills: number): Promise<void> {
  if (!Number.isInteger(kills) || kills < 1)
    throw new RangeError("--kills must be a positive integer");
  await withBusyDisk(async () => {
    for (const setting of SETTINGS) {
      const { acknowledged, lost } = await countKills(setting, kills);
      const told = lost.length === 0 ? "none" : describe(lost);
      console.log(
        `${setting}: ${lost.length} of ${kills} kills lost acknowledged revocations ` +
          `(${told} of ${acknowledged})`,
      );
      if (setting === "always" && lost.length > 0) process.exitCode = 1;
    }
  });
}

function describe(lost: readonly number[]): string {
  const sum = lost.reduce((total, count) => total + count, 0);
  return `${sum}, at most ${Math.max(...lost)} in one kill,`;
}

async function openStore(redis: RedisServer): Promise<Store> {
  const store = createRedisStore({
    url: redis.url,
    clock: systemClock,
    maxStalenessMs: 3_000,
    logRetention: 10_000,
    reapIntervalMs: 0,
    commandTimeoutMs: 10_000,
  });
  await store.start();
  return store;
}

async function rate(call: (index: number) => Promise<void>): Promise<number> {
  const startedAtMs = performance.now();
  let next = 0;
  await Promise.all(
    Array.from({ length: CONCURRENCY }, async () => {
      while (next < CALLS) {
        next += 1;
        await call(next - 1);
      }
    }),
  );
  return (CALLS * 1_000) / (performance.now() - startedAtMs);
}

function median(rates: readonly Rates[], operation: keyof Rates): number {
  const sorted = rates.map((each) => each[operation]).sort((a, b) => a - b);
  return sorted[Math.floor(sorted.length / 2)] ?? Number.NaN;
}

await main();
