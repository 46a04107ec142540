import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { type RedisServer, startRedis } from "../../../test/kit/redis/start-redis.js";

/** Runs `work` with a Redis and a directory of its own. */
export async function withSite<Result>(
  work: (redis: RedisServer, folder: string) => Promise<Result>,
): Promise<Result> {
  const redis = await startRedis();
  const folder = await mkdtemp(join(tmpdir(), "coatcheck-journal-"));
  try {
    return await work(redis, folder);
  } finally {
    await redis.close();
    await rm(folder, { recursive: true });
  }
}

/** Calls `work` for every item, with at most `concurrency` calls in flight. */
export async function forEach<Item>(
  items: readonly Item[],
  concurrency: number,
  work: (item: Item) => Promise<unknown>,
): Promise<void> {
  const remaining = items.values();
  await Promise.all(
    Array.from({ length: concurrency }, async () => {
      for (const item of remaining) await work(item);
    }),
  );
}
