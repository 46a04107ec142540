import assert from "node:assert/strict";

import type { CreateOptions } from "@coatcheck/client";
import type { Redis } from "ioredis";

import { runConcurrently } from "../runner/concurrency.js";
import type { Bench } from "../runner/scenario.js";
import { startAuthority, startRedis } from "../runner/servers.js";
import { MAX_STALENESS_ENV, openSdk } from "./sdk.js";

/** The Redis memory per session, in bytes. */
export interface SessionBytes {
  /** The growth of `used_memory`: every record, plus Redis's key tables. */
  readonly all: number;
  /** The audit trail's share of `all`, from MEMORY USAGE. The trail has its own size limit. */
  readonly audit: number;
}

/**
 * Creates sessions with an SDK, each of a subject of its own, in a deployment that does nothing
 * else. Returns a function that measures their memory, and throws if any is missing.
 */
export async function storeSessions(
  bench: Bench,
  count: number,
  sessionData: Pick<CreateOptions, "device" | "attributes">,
): Promise<() => Promise<SessionBytes>> {
  // The slow log would keep the arguments of scripts on a busy machine.
  const redis = await startRedis(bench, { "slowlog-max-len": "0", "latency-tracking": "no" });
  const { admin } = redis;
  const { address } = await startAuthority(bench, redis, { env: MAX_STALENESS_ENV });
  const sdk = await openSdk(address);
  bench.defer(() => sdk.close());
  // The first creation loads the script into Redis, so measure after it.
  await sdk.create({ subject: "first" });
  const empty = await usedBytes(admin);
  await runConcurrently({ count, width: 32 }, (index) =>
    sdk.create({ subject: `user-${index}`, clientId: "web", ...sessionData }),
  );
  return async () => {
    // A scan also removes expired keys, which Redis otherwise deletes only gradually.
    assert.equal(
      (await scan(admin, "*}:s:*")).length,
      count + 1,
      "Redis does not hold exactly the sessions that were created",
    );
    await scan(admin, "*");
    let audit = 0;
    for (const key of await scan(admin, "*}:a:*")) {
      audit += (await admin.memory("USAGE", key, "SAMPLES", 0)) ?? 0;
    }
    return { all: ((await usedBytes(admin)) - empty) / count, audit: audit / count };
  };
}

async function scan(admin: Redis, match: string): Promise<string[]> {
  const pages = (await admin.scanStream({ match, count: 1_000 }).toArray()) as string[][];
  return [...new Set(pages.flat())];
}

async function usedBytes(admin: Redis): Promise<number> {
  const info = await admin.info("memory");
  const buffers = Number(/^mem_clients_normal:(\d+)/m.exec(info)?.[1]);
  return Number(/^used_memory:(\d+)/m.exec(info)?.[1]) - buffers;
}
