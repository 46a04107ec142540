// The three programs that connect to Redis, for tests that try one setup with each of them.

import { systemClock } from "#server/base/clock.ts";
import { silentLog } from "#server/base/log.ts";
import { ForeignRedis } from "#server/cli/import/foreign-redis.ts";
import {
  type RedisCredentialFiles,
  redisCredentials,
} from "#server/configuration/redis-credentials.ts";
import { PARTITION_COUNT } from "#server/session/partition.ts";
import type { Revision } from "#server/session/revision.ts";
import type { RedisCredentials } from "#server/store/redis/connection/login.ts";
import { parseRedisUrl } from "#server/store/redis/connection/redis-url.ts";
import type { Finding } from "#server/store/redis/doctor/finding.ts";
import { inspectRedis } from "#server/store/redis/doctor/inspect-redis.ts";
import { createRedisStore } from "#server/store/redis/redis-store.ts";
import type { Store } from "#server/store/store.ts";
import type { Redis } from "ioredis";
import { onTestFinished } from "vitest";

import { CollectedLog } from "../telemetry/collected-log.ts";
import { eventually } from "../time/eventually.ts";
import { storeOptions } from "./harness.ts";

/** A Redis URL and the login settings that go with it. */
export interface RedisAccess extends Partial<RedisCredentialFiles> {
  readonly url: string;
}

function credentialsOf({ passwordPath, caPath, ...rest }: RedisAccess): () => RedisCredentials {
  return redisCredentials({ ...rest, passwordPath, caPath }, silentLog);
}

/** Starts an authority's store, which is closed when the test ends. */
export async function startStore(setup: RedisAccess): Promise<{ store: Store; log: CollectedLog }> {
  const log = new CollectedLog();
  const store = createRedisStore(
    storeOptions(setup.url, { credentials: credentialsOf(setup), log }),
  );
  onTestFinished(() => store.close());
  await store.start();
  return { store, log };
}

/** Waits until the store can read every partition, and returns the heads of their logs. */
export async function untilServing(store: Store): Promise<readonly Revision[]> {
  async function headOf(_: unknown, partition: number): Promise<Revision> {
    return (await store.log.pull(partition, undefined, 1)).head;
  }
  return await eventually(() => Promise.all(Array.from({ length: PARTITION_COUNT }, headOf)));
}

/** Waits until the log has a warning with this reason code, and returns its message. */
export async function untilLogged(log: CollectedLog, reason: string): Promise<string> {
  return await eventually(
    () => log.entries.find(({ fields }) => fields["reason"] === reason)?.message,
  );
}

/** Runs the doctor's checks. */
export async function runDoctor(setup: RedisAccess): Promise<readonly Finding[]> {
  const credentials = credentialsOf(setup);
  return await inspectRedis({ url: setup.url, namespace: "cc:", clock: systemClock, credentials });
}

/** Scans the Redis as the importer does, and returns the ids of the keys that begin with `sess:`. */
export async function runImporter(setup: RedisAccess): Promise<readonly string[]> {
  const source = new ForeignRedis(parseRedisUrl(setup.url), credentialsOf(setup));
  try {
    await source.open();
    const ids: string[] = [];
    for await (const { records } of source.scan({ type: "string", prefix: "sess:" }, {})) {
      ids.push(...records.map(({ id }) => id));
    }
    return ids;
  } finally {
    source.close();
  }
}

/** Gives the user `coatcheck` the importer's permissions. */
export async function allowImport(admin: Redis): Promise<void> {
  await admin.call("ACL", "SETUSER", "coatcheck", "~sess:*", "+dbsize");
}

/** Returns the lines of CLIENT LIST for the user `coatcheck`. */
export async function connectionsTo(admin: Redis): Promise<readonly string[]> {
  const lines = String(await admin.client("LIST")).split("\n");
  return lines.filter((line) => line.includes(" user=coatcheck "));
}
