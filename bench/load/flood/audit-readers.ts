import { ListAuditEventsRequest, ValidationOutcome } from "@coatcheck/proto";
import { Redis } from "ioredis";

import { LIMITS } from "../../../server/src/configuration/limits.js";
import { PARTITION_COUNT } from "../../../server/src/session/partition.js";
import { createKeySpace } from "../../../server/src/store/redis/scripts/keys.js";
import { spliceLibraries } from "../../../server/src/store/redis/scripts/script-loader.js";
import { invoke, SessionApi } from "../../../test/kit/clients/session-api.js";
import { startChild } from "../../../test/kit/process/child.js";
import { freePort } from "../../../test/kit/process/free-port.js";
import { type RedisServer, startRedis } from "../../../test/kit/redis/start-redis.js";
import type { Scenario } from "../../../test/kit/scenario.js";

/*
 * Reads a half-full audit trail without a pause, filtered by a tenant that has no entry in it,
 * which is the dearest question there is. Beside it somebody else validates.
 */

const READ_MS = 8_000;
const ASKING = 8;
const ENTRIES = LIMITS.auditEvents.default / 2;
const CHUNK = 1_000;
const ALIVE_SHARE = 0.98;

type Findings = Awaited<ReturnType<Scenario["run"]>>;

/** One auditor, then four. */
export const AUDIT_READERS: readonly Scenario[] = [1, 4].map((auditors) => ({
  name: `audit-readers-${String(auditors)}`,
  description: `${String(auditors)} auditor(s) search a half-full audit trail for a tenant that is not in it`,
  run: async () => await run(auditors),
}));

async function run(auditors: number): Promise<Findings> {
  const redis = await startRedis();
  const address = `127.0.0.1:${String(await freePort())}`;
  const child = startChild("server/src/main.ts", {
    env: {
      COATCHECK_LISTEN: address,
      COATCHECK_REDIS_URL: redis.url,
      COATCHECK_DANGEROUS_REDIS: "1",
    },
  });
  const apis = Array.from({ length: auditors + 1 }, () => new SessionApi(address));
  try {
    await child.waitForLine(/listens on/);
    const bytes = await fill(redis);
    const [api, ...readers] = apis;
    return api === undefined ? [] : [bytes, ...(await measure(api, readers))];
  } finally {
    for (const api of apis) api.close();
    await child.kill();
    await redis.close();
  }
}

/** Half-fills every stream of the trail, as the scripts of the store do it. */
async function fill(server: RedisServer): Promise<Findings[number]> {
  const redis = new Redis(server.url);
  const script = spliceLibraries(`-- @include lib/base.lua
local command = {}
-- @include lib/trail.lua
-- @include lib/audit.lua
load_head({})
for index = 1, ${String(CHUNK)} do
  append_audit(ARGV[1], ${String(LIMITS.auditEvents.default)}, {
    id = string.format('%022d', index), method = 'coatcheck.v1.SessionService/UpdateSession',
    caller = 'identity', tenant = 'tenant-' .. index % 20, subject = 'subject-' .. index,
    session = string.format('%024d', index), rev = '1769860800000000-' .. index,
  })
end`);
  const keys = createKeySpace("cc:");
  for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
    for (const stream of ["audit", "denied"]) {
      for (let made = 0; made < ENTRIES; made += CHUNK) {
        await redis.eval(script, 1, keys.head(partition), stream, 0, 0, 0);
      }
    }
  }
  const memory = /used_memory:(\d+)/.exec(await redis.info("memory"))?.[1] ?? "0";
  redis.disconnect();
  const each = Math.round(Number(memory) / (2 * PARTITION_COUNT * ENTRIES));
  return { name: "an entry", value: `${String(each)} bytes of Redis`, isWithin: undefined };
}

async function measure(api: SessionApi, readers: readonly SessionApi[]): Promise<Findings> {
  const { token } = await api.create();
  const quiet = await ask(api, token, READ_MS / 2);
  const endsAtMs = performance.now() + READ_MS;
  const [asked, ...pages] = await Promise.all([
    ask(api, token, READ_MS),
    ...readers.map(async (reader) => await readOn(reader, endsAtMs)),
  ]);
  const read = pages.flat();
  return [
    {
      name: "pages",
      value: `${String(read.length)}, p50 ${median(read)}`,
      isWithin: read.length > 0,
    },
    { name: "validations alone", value: `p50 ${median(quiet.tookMs)}`, isWithin: undefined },
    {
      name: "others",
      value:
        `${String(asked.tookMs.length)} of ${String(asked.all)} validations, ` +
        `p50 ${median(asked.tookMs)}`,
      isWithin: asked.tookMs.length >= ALIVE_SHARE * asked.all,
    },
  ];
}

/** Validates side by side for a while; returns how long each took that succeeded. */
async function ask(
  api: SessionApi,
  token: string,
  forMs: number,
): Promise<{ readonly all: number; readonly tookMs: readonly number[] }> {
  const endsAtMs = performance.now() + forMs;
  const tookMs: number[] = [];
  let all = 0;
  async function one(): Promise<void> {
    while (performance.now() < endsAtMs) {
      all += 1;
      const startedAtMs = performance.now();
      const deadline = Date.now() + 1_000;
      const answer = await api.validate(token, {}, { deadline }).catch(() => undefined);
      if (answer?.outcome === ValidationOutcome.VALID) tookMs.push(performance.now() - startedAtMs);
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
  }
  await Promise.all(Array.from({ length: ASKING }, one));
  return { all, tookMs };
}

/** Follows the pages of the trail, from the newest again after the last. */
async function readOn({ admin }: SessionApi, endsAtMs: number): Promise<readonly number[]> {
  const tookMs: number[] = [];
  let pageToken = "";
  while (performance.now() < endsAtMs) {
    const startedAtMs = performance.now();
    const request = ListAuditEventsRequest.create({ tenantId: "quiet", pageToken });
    const page = await invoke(admin.listAuditEvents.bind(admin), request).catch(() => undefined);
    if (page !== undefined) tookMs.push(performance.now() - startedAtMs);
    pageToken = page?.nextPageToken ?? "";
  }
  return tookMs;
}

function median(times: readonly number[]): string {
  const sorted = times.toSorted((a, b) => a - b);
  return `${(sorted[Math.floor(sorted.length / 2)] ?? 0).toFixed(1)} ms`;
}
