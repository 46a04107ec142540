import { readFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { randomBase62 } from "#server/base/random.ts";
import { PARTITION_COUNT } from "#server/session/partition.ts";
import { mintSessionId } from "#server/session/token.ts";
import { JournalDirectory } from "#server/store/redis/journal/journal-directory.ts";
import {
  eventLine,
  NO_STATE,
  SEGMENT_BYTES,
  stateLine,
} from "#server/store/redis/journal/segment.ts";
import { createKeySpace } from "#server/store/redis/scripts/keys.ts";
import { credentials } from "@grpc/grpc-js";

import { HealthClient } from "../../../test/kit/clients/health.ts";
import { Deployment } from "../../../test/kit/deployment/deployment.ts";
import type { RedisServer } from "../../../test/kit/redis/start-redis.ts";
import { eventually } from "../../../test/kit/time/eventually.ts";
import type { Bench, Figure, Findings } from "../../runner/scenario.ts";
import { cost } from "../../runner/statistics.ts";

/** The numbers of events in the journal. */
export const JOURNAL_SIZES = [0, 100_000, 1_000_000];
const STARTS = 3;
const TIMEOUT_MS = 600_000;

/** The generation of all events in the journal. */
const GENERATION = 1_000_000;

/** Measures an authority instance's startup time and peak memory for each journal size. */
export async function measureStartup(bench: Bench): Promise<Findings> {
  const figures: Figure[] = [];
  for (const events of bench.quick ? [1_000] : JOURNAL_SIZES) {
    await using deployment = new Deployment();
    const redis = await deployment.startRedis();
    const folder = deployment.folder();
    await writeJournal(folder, events);
    for (const isLost of events === 0 ? [false] : [false, true]) {
      const name = `${events} events, ${isLost ? "all" : "none"} lost`;
      bench.progress(`startup with ${name}`);
      const times: number[] = [];
      const peaks: number[] = [];
      while (times.length < (bench.quick ? 1 : STARTS)) {
        await prepareRedis(redis, isLost ? 0 : events);
        const { seconds, peakMib } = await timeStart(redis, folder);
        times.push(seconds);
        peaks.push(peakMib);
      }
      figures.push(cost(`${name}: time`, "s", times), cost(`${name}: memory`, "MiB", peaks));
    }
  }
  const method = `Startup is the time from starting the process until it is ready, as the median of ${STARTS} starts. Redis has lost either none of the journal's events, or all of them and also the sessions that they name. The replay of events that still end a session is not timed.`;
  return { figures, notes: [method] };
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
async function prepareRedis({ admin }: RedisServer, sequence: number): Promise<void> {
  await admin.flushall();
  for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
    const head = { schema: 1, gen: GENERATION, seq: sequence, rid: "restored", now: Date.now() };
    await admin.hset(createKeySpace("cc:").head(partition), head);
  }
}

async function timeStart({ url }: RedisServer, folder: string) {
  await using deployment = new Deployment();
  const startedAtMs = performance.now();
  const { child, address } = await deployment.startAuthorityProcess({
    redisUrl: url,
    namespace: "cc:",
    startTimeoutMs: TIMEOUT_MS,
    env: { COATCHECK_JOURNAL_DIR: folder },
  });
  const health = deployment.use(
    new HealthClient(address, credentials.createInsecure(), { deadlineMs: 2_000 }),
  );
  const polling = { timeoutMs: TIMEOUT_MS, intervalMs: 50 };
  await eventually(async () => (await health.check("")) === "SERVING", polling);
  const seconds = (performance.now() - startedAtMs) / 1_000;
  const peak = /^VmHWM:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${child.pid}/status`, "utf8"));
  return { seconds, peakMib: Number(peak?.[1]) / 1_024 };
}
