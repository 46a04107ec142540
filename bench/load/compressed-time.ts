import { setTimeout as sleep } from "node:timers/promises";

import { PARTITION_COUNT } from "#server/session/partition.ts";
import { createKeySpace } from "#server/store/redis/scripts/keys.ts";
import type { Redis } from "ioredis";

/** The paragraph for a report whose scenario uses `CompressedTime`. */
export const COMPRESSION_NOTE =
  "Time is compressed: after each minute's traffic, the benchmark sets the time of every partition a minute ahead, and waits until the reaper has caught up. Redis's own clock is unchanged, so the benchmark also deletes the idempotency records whose ten minutes are over. Everything else is the authority's work, including eviction, which thus runs far less often per simulated minute than in a deployment. There are no callers, because the rate limits count real time.";

const MINUTE_MS = 60_000;

/** Deletes one page of overdue idempotency records, whose third line is their expiry. */
const EXPIRE_REQUESTS = `#!lua flags=allow-oom
local found = redis.call('SCAN', ARGV[1], 'MATCH', '*}:r:*', 'COUNT', 5000)
for _, key in ipairs(found[2]) do
  local ends = tonumber(string.match(redis.call('GET', key) or '', '^[^\\n]*\\n[^\\n]*\\n(%d+)'))
  if ends and ends <= tonumber(ARGV[2]) then redis.call('DEL', key) end
end
return found[1]`;

const SET_TIME = "#!lua flags=allow-oom\nredis.call('HSET', KEYS[1], 'now', ARGV[1])";

/** Moves the store's time forward by minutes. Scripts never use an earlier time than the stored one. */
export class CompressedTime {
  readonly #admin: Redis;
  readonly #heads: readonly string[];
  #nowMs = Date.now();

  constructor(admin: Redis) {
    const keys = createKeySpace("cc:");
    this.#admin = admin;
    this.#heads = Array.from({ length: PARTITION_COUNT }, (_, partition) => keys.head(partition));
  }

  /** Lets a minute pass. `reap` runs the reaper, which would otherwise wait for a real second. */
  async passMinute(reap: () => Promise<unknown>): Promise<void> {
    const admin = this.#admin;
    this.#nowMs += MINUTE_MS;
    await Promise.all(this.#heads.map((head) => admin.eval(SET_TIME, 1, head, this.#nowMs)));
    let cursor = "0";
    do cursor = String(await admin.eval(EXPIRE_REQUESTS, 0, cursor, this.#nowMs));
    while (cursor !== "0");
    while (await this.#hasOverdueSessions()) await Promise.all([reap(), sleep(1)]);
  }

  async #hasOverdueSessions(): Promise<boolean> {
    const queues = this.#heads.map((head) => head.replace(/head$/, "x"));
    const counts = await Promise.all(queues.map((key) => this.#admin.zcount(key, 0, this.#nowMs)));
    return counts.some((count) => count > 0);
  }
}
