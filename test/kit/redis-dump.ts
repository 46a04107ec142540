import type { Redis } from "ioredis";

import { keysOf } from "./redis-harness.js";

/** Every key with its value, as `DUMP` has it. */
export async function dump(redis: Redis, namespace: string): Promise<ReadonlyMap<string, Buffer>> {
  const values = new Map<string, Buffer>();
  for (const key of await keysOf(redis, namespace)) {
    values.set(key, await redis.dumpBuffer(key));
  }
  return values;
}

/** Puts the data of before in the place of what is there, as a failover to a late replica does. */
export async function loseSince(
  { redis, namespace }: { readonly redis: Redis; readonly namespace: string },
  older: ReadonlyMap<string, Buffer>,
): Promise<void> {
  await redis.unlink(...(await keysOf(redis, namespace)));
  await restore(redis, older);
}

/** Puts dumped values in the place of what is there, as RESTORE does. */
export async function restore(redis: Redis, values: ReadonlyMap<string, Buffer>): Promise<void> {
  for (const [key, value] of values) await redis.restore(key, 0, value, "REPLACE");
}
