import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { systemClock } from "#server/base/clock.ts";
import { randomBase62 } from "#server/base/random.ts";
import { partitionOf } from "#server/session/partition.ts";
import { createRedisStore } from "#server/store/redis/redis-store.ts";
import { createKeySpace } from "#server/store/redis/scripts/keys.ts";
import type { Store } from "#server/store/store.ts";
import { Redis } from "ioredis";

import { Deployment } from "../../test/kit/deployment/deployment.ts";
import { startProcess } from "../../test/kit/process/child.ts";
import type { RedisServer } from "../../test/kit/redis/start-redis.ts";
import { eventually } from "../../test/kit/time/eventually.ts";
import type { Bench } from "../runner/scenario.ts";
import { createCommand, makeSession, revokeCommand } from "./store-commands.ts";

/** `everysec` first flushes after a second, so each kill is slow, and servers run in parallel. */
const SERVERS = 20;
const WRITERS = 16;
/** The writers pause, so that the disk is the bottleneck and not the CPU. */
const WRITER_PAUSE_MS = 50;
const MAX_KILL_DELAY_MS = 1_500;

export const KILL_METHOD = `For the kills, \`dd\` keeps the disk busy while ${WRITERS} writers create and revoke sessions on each of up to ${SERVERS} Redis servers. Each server gets \`kill -9\` at a random time within ${MAX_KILL_DELAY_MS / 1_000} s of its first acknowledged revocation. After its restart, the benchmark reads the session records without any replay. It fails if \`always\` loses an acknowledged revocation.`;

/** Keeps the disk of the temporary directory busy until the scenario ends. */
export function startDiskLoad(bench: Bench): void {
  const load = startProcess("bash", [
    "-c",
    `while :; do dd if=/dev/zero of="$0" bs=1M count=64 conv=fsync 2>/dev/null; done`,
    join(bench.folder, "load"),
  ]);
  bench.defer(() => load.kill("SIGKILL"));
}

/** Returns the number of acknowledged revocations, and the number lost by each kill that lost any. */
export async function killRepeatedly(
  bench: Bench,
  appendfsync: string,
  kills: number,
): Promise<{ acknowledged: number; losses: readonly number[] }> {
  const losses: number[] = [];
  let [killsStarted, acknowledged] = [0, 0];
  async function runServer(): Promise<void> {
    await using deployment = new Deployment();
    const redis = await deployment.startRedis({ config: { appendonly: "yes", appendfsync } });
    while (killsStarted < kills) {
      if (killsStarted % SERVERS === 0)
        bench.progress(`${appendfsync}: ${killsStarted} of ${kills} kills`);
      killsStarted += 1;
      const namespace = `k${randomBase62(10)}:`;
      const revokedIds = await revokeUntilKilled(redis, namespace);
      await redis.start();
      if (revokedIds.length === 0) {
        bench.progress(
          `${appendfsync}: repeating a kill, because Redis acknowledged no revocation`,
        );
        killsStarted -= 1;
      }
      acknowledged += revokedIds.length;
      const lost = await countLost(redis, namespace, revokedIds);
      if (lost > 0) losses.push(lost);
    }
  }
  await Promise.all(Array.from({ length: Math.min(SERVERS, kills) }, runServer));
  return { acknowledged, losses };
}

/** Creates a store whose reaper is off, and whose timeout tolerates a slow disk. */
export function createStore({ url }: RedisServer, namespace: string): Store {
  return createRedisStore({
    url,
    namespace,
    clock: systemClock,
    maxStalenessMs: 3_000,
    logRetention: 10_000,
    reapIntervalMs: 0,
    commandTimeoutMs: 10_000,
  });
}

/** Creates and revokes sessions, then kills Redis. Returns the IDs of acknowledged revocations. */
async function revokeUntilKilled(redis: RedisServer, namespace: string): Promise<string[]> {
  const store = createStore(redis, namespace);
  const revokedIds: string[] = [];
  let isKilled = false;
  try {
    await store.start();
    const writers = Array.from({ length: WRITERS }, async (_none, writer) => {
      for (let index = writer; !isKilled; index += WRITERS) {
        // A failed call was not acknowledged: Redis is down, or its disk is too slow.
        await revokeOne(store, index, revokedIds).catch(() => undefined);
        await sleep(Math.random() * WRITER_PAUSE_MS);
      }
    });
    // If this times out, the caller repeats the kill.
    await eventually(() => revokedIds.length > 0).catch(() => undefined);
    await sleep(Math.random() * MAX_KILL_DELAY_MS);
    await redis.kill();
    isKilled = true;
    await Promise.all(writers);
  } finally {
    isKilled = true;
    // An open store would replay the lost revocations after the restart.
    await store.close();
  }
  return revokedIds;
}

async function revokeOne(store: Store, index: number, revokedIds: string[]): Promise<void> {
  const session = makeSession(index);
  await store.sessions.create(createCommand(session));
  const { kind } = await store.sessions.revoke(revokeCommand(session));
  if (kind === "revoked") revokedIds.push(session.sessionId);
}

/** Counts the sessions whose record is missing or not marked as revoked. */
async function countLost(
  redis: RedisServer,
  namespace: string,
  revokedIds: readonly string[],
): Promise<number> {
  const keys = createKeySpace(namespace);
  const reader = new Redis(redis.url);
  try {
    const states = await Promise.all(
      revokedIds.map((id) => reader.hget(keys.session(partitionOf(id), id), "state")),
    );
    return states.filter((state) => state !== "R").length;
  } finally {
    reader.disconnect();
  }
}
