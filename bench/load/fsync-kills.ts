import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { systemClock } from "#server/base/clock.js";
import { randomBase62 } from "#server/base/random.js";
import { partitionOf } from "#server/session/partition.js";
import { createRedisStore } from "#server/store/redis/redis-store.js";
import { createKeySpace } from "#server/store/redis/scripts/keys.js";
import type { Store } from "#server/store/store.js";
import { Redis } from "ioredis";

import { startProcess } from "../../test/kit/process/child.js";
import { type RedisServer, startRedis } from "../../test/kit/redis/start-redis.js";
import { eventually } from "../../test/kit/time/eventually.js";
import { creationOf, makeSession, revocationOf } from "./store-commands.js";

/*
 * Counts the acknowledged revocations that a kill -9 of Redis loses while its disk is busy.
 *
 * `everysec` loses something only where Redis has run for a second, which is when it flushes
 * first. So several run beside each other, and each kill costs a fraction of that.
 */

/** The number of Redis processes that run, and are killed, beside each other. */
const LANES = 20;
/** The callers of each of them, and the pause that each makes, in ms: the load is the disk's. */
const WRITERS = 16;
const WRITER_PAUSE_MS = 50;
/** The latest moment of a kill, counted from the first revocation that was acknowledged, in ms. */
const KILL_SPREAD_MS = 1_500;
const PROGRESS_INTERVAL_MS = 10_000;

/** The outcome of all kills of one setting. */
interface KillCount {
  readonly kills: number;
  /** The revocations that were acknowledged before a kill. */
  readonly acknowledged: number;
  /** For each kill that lost any of them, their number. */
  readonly lost: readonly number[];
}

/** Keeps the disk of the temporary folder busy while `run` runs. */
export async function withBusyDisk(run: () => Promise<void>): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), "coatcheck-fsync-"));
  const load = startProcess("bash", [
    "-c",
    `while :; do dd if=/dev/zero of="$0" bs=1M count=64 conv=fsync 2>/dev/null; done`,
    join(folder, "load"),
  ]);
  try {
    await run();
  } finally {
    await load.kill("SIGKILL");
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Kills a Redis that often, and tells how far it is. */
export async function countKills(appendfsync: string, kills: number): Promise<KillCount> {
  const lost: number[] = [];
  const startedAtMs = performance.now();
  let [begun, done, acknowledged] = [0, 0, 0];
  const progress = setInterval(() => {
    const seconds = (performance.now() - startedAtMs) / 1_000;
    console.log(
      `${appendfsync}: ${done} of ${kills} kills after ${seconds.toFixed(0)} s, of which ${lost.length} lost revocations`,
    );
  }, PROGRESS_INTERVAL_MS);
  try {
    await Promise.all(
      Array.from({ length: Math.min(LANES, kills) }, async () => {
        const redis = await startRedis({ config: { appendonly: "yes", appendfsync } });
        try {
          while (begun < kills) {
            begun += 1;
            const killed = await killOnce(redis);
            if (killed.acknowledged === 0) {
              console.log(
                `${appendfsync}: a Redis process acknowledged no revocation for a minute, so this kill is not counted`,
              );
              begun -= 1;
              continue;
            }
            done += 1;
            acknowledged += killed.acknowledged;
            if (killed.lost > 0) lost.push(killed.lost);
          }
        } finally {
          await redis.close();
        }
      }),
    );
  } finally {
    clearInterval(progress);
  }
  return { kills, acknowledged, lost };
}

/** Kills a Redis and starts it again. */
async function killOnce(redis: RedisServer): Promise<{ acknowledged: number; lost: number }> {
  const namespace = `k${randomBase62(10)}:`;
  const revoked = await revokeUntilKilled(redis, namespace);
  await redis.start();
  return { acknowledged: revoked.length, lost: await countLost(redis, namespace, revoked) };
}

/** Creates and revokes sessions until Redis is killed. Returns the ids of the acknowledged ones. */
async function revokeUntilKilled(
  redis: RedisServer,
  namespace: string,
): Promise<readonly string[]> {
  const store = createRedisStore({
    url: redis.url,
    namespace,
    clock: systemClock,
    maxStalenessMs: 3_000,
    logRetention: 10_000,
    reapIntervalMs: 0,
    commandTimeoutMs: 10_000,
  });
  const revoked: string[] = [];
  let isKilled = false;
  try {
    await store.start();
    const writing = Array.from({ length: WRITERS }, async (_none, writer) => {
      for (let index = writer; !isKilled; index += WRITERS) {
        // One that fails was not acknowledged: Redis is gone, or its disk too slow.
        await revokeOne(store, index, revoked).catch(() => undefined);
        await sleep(Math.random() * WRITER_PAUSE_MS);
      }
    });
    // A kill without any says nothing and is not counted.
    await eventually(() => revoked.length > 0).catch(() => undefined);
    await sleep(Math.random() * KILL_SPREAD_MS);
    await redis.kill();
    isKilled = true;
    await Promise.all(writing);
  } finally {
    isKilled = true;
    // One that lives would say again what it remembers, once Redis is back.
    await store.close();
  }
  return revoked;
}

async function revokeOne(store: Store, index: number, revoked: string[]): Promise<void> {
  const session = makeSession(index);
  await store.sessions.create(creationOf(session));
  const { kind } = await store.sessions.revoke(revocationOf(session));
  if (kind === "revoked") revoked.push(session.sessionId);
}

/** Counts the sessions whose record does not say that they were revoked, or is gone. */
async function countLost(
  redis: RedisServer,
  namespace: string,
  revoked: readonly string[],
): Promise<number> {
  const keys = createKeySpace(namespace);
  const reader = new Redis(redis.url);
  try {
    const states = await Promise.all(
      revoked.map((id) => reader.hget(keys.session(partitionOf(id), id), "state")),
    );
    return states.filter((state) => state !== "R").length;
  } finally {
    reader.disconnect();
  }
}
