import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";

import type { Redis } from "ioredis";

import { scanKeys } from "./harness.ts";
import type { RedisServer } from "./start-redis.ts";

/** Returns every key of a namespace with its `DUMP` value. */
export async function dumpKeys(
  redis: Redis,
  namespace: string,
): Promise<ReadonlyMap<string, Buffer>> {
  const values = new Map<string, Buffer>();
  for (const key of await scanKeys(redis, namespace)) {
    values.set(key, await redis.dumpBuffer(key));
  }
  return values;
}

/** Replaces a namespace with an older dump, as a failover to a lagging replica does. */
export async function rollBackTo(
  { redis, namespace }: { readonly redis: Redis; readonly namespace: string },
  older: ReadonlyMap<string, Buffer>,
): Promise<void> {
  await redis.unlink(...(await scanKeys(redis, namespace)));
  await restoreKeys(redis, older);
}

/** Overwrites the dumped keys with RESTORE, and keeps all others. */
export async function restoreKeys(
  redis: Redis,
  values: ReadonlyMap<string, Buffer>,
): Promise<void> {
  for (const [key, value] of values) await redis.restore(key, 0, value, "REPLACE");
}

/** Takes a snapshot of a Redis without an append-only file. Returns a function that restores it. */
export async function backUp(server: RedisServer): Promise<() => Promise<void>> {
  await server.admin.save();
  const path = join(server.folder, "dump.rdb");
  const snapshot = await readFile(path);
  return async () => {
    await server.kill();
    await writeFile(path, snapshot);
    await server.start();
  };
}
