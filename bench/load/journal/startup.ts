import { readFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { randomBase62 } from "#server/base/random.js";
import { PARTITION_COUNT } from "#server/session/partition.js";
import { mintSessionId } from "#server/session/token.js";
import { JournalDirectory } from "#server/store/redis/journal/journal-directory.js";
import {
  eventLine,
  NO_STATE,
  SEGMENT_BYTES,
  stateLine,
} from "#server/store/redis/journal/segment.js";
import { createKeySpace } from "#server/store/redis/scripts/keys.js";
import { credentials } from "@grpc/grpc-js";
import { Redis } from "ioredis";

import { HealthClient } from "../../../test/kit/clients/health.js";
import { startAuthorityProcess } from "../../../test/kit/deployment/authority-process.js";
import type { RedisServer } from "../../../test/kit/redis/start-redis.js";
import { eventually } from "../../../test/kit/time/eventually.js";
import { median } from "../store.js";
import { withSite } from "./site.js";

const SIZES = [0, 100_000, 1_000_000];
const ROUNDS = 3;
const TIMEOUT_MS = 600_000;

/** The generation of all events in the journal. */
const GENERATION = 1_000_000;

/**
 * Measures the time from starting an authority process until it is ready, and its peak memory, with
 * a journal that Redis already has and with one of which it has nothing.
 */
export async function measureStartup(): Promise<void> {
  for (const events of SIZES) {
    await withSite(async (redis, folder) => {
      await writeJournal(folder, events);
      for (const isLost of events === 0 ? [false] : [false, true]) {
        const starts: (readonly [number, number])[] = [];
        for (let round = 0; round < ROUNDS; round += 1) {
          await prepareRedis(redis, isLost ? 0 : events);
          starts.push(await start(redis, folder));
        }
        const [seconds, mib] = [0, 1].map((at) => median(starts.map((each) => each[at] ?? NaN)));
        console.log(
          `${events} events, ${isLost ? "all" : "none"} lost: ready after ` +
            `${seconds?.toFixed(2)} s, peak memory ${mib?.toFixed(0)} MiB`,
        );
      }
    });
  }
}

async function writeJournal(folder: string, events: number): Promise<void> {
  const directory = new JournalDirectory(folder, "cc:");
  const atMs = Date.now();
  for (let sequence = 1; sequence <= events;) {
    let text = stateLine({ ...NO_STATE, sinceMs: atMs, lifetimeMs: 86_400_000 });
    for (; sequence <= events && text.length < SEGMENT_BYTES; sequence += 1) {
      const partition = sequence % PARTITION_COUNT;
      const cause = { event: randomBase62(22), reason: "logout", entity: "user", user: "" };
      const effect = { ...cause, session: mintSessionId(partition) };
      text += eventLine({
        revision: { partition, generation: GENERATION, sequence },
        atMs,
        effect,
      });
    }
    await writeFile(join(folder, directory.segmentName(atMs)), text);
  }
}

/** Leaves Redis with only the log heads, at the given sequence number. */
async function prepareRedis({ url }: RedisServer, sequence: number): Promise<void> {
  const admin = new Redis(url);
  await admin.flushall();
  for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
    const head = { schema: 1, gen: GENERATION, seq: sequence, rid: "restored", now: Date.now() };
    await admin.hset(createKeySpace("cc:").head(partition), head);
  }
  admin.disconnect();
}

async function start({ url }: RedisServer, folder: string): Promise<readonly [number, number]> {
  const startedAtMs = performance.now();
  const { child, address } = await startAuthorityProcess({
    ...{ redisUrl: url, namespace: "cc:", startTimeoutMs: TIMEOUT_MS },
    env: { COATCHECK_JOURNAL_DIR: folder },
  });
  const health = new HealthClient(address, credentials.createInsecure());
  try {
    await eventually(async () => (await health.check("")) === "SERVING", {
      timeoutMs: TIMEOUT_MS,
      intervalMs: 50,
    });
    const seconds = (performance.now() - startedAtMs) / 1_000;
    const peak = /^VmHWM:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${child.pid}/status`, "utf8"));
    return [seconds, Number(peak?.[1]) / 1_024];
  } finally {
    health.close();
    await child.kill();
  }
}
