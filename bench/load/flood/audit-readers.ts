import { setTimeout as sleep } from "node:timers/promises";

import { LIMITS } from "#server/configuration/limits.ts";
import { PARTITION_COUNT } from "#server/session/partition.ts";
import { createKeySpace } from "#server/store/redis/scripts/keys.ts";
import { spliceLibraries } from "#server/store/redis/scripts/script-loader.ts";
import { ListAuditEventsRequest } from "@coatcheck/proto";
import { Redis } from "ioredis";

import { invoke, type SessionApi } from "../../../test/kit/clients/session-api.ts";
import { cost, count, latency } from "../../runner/statistics.ts";
import {
  type CheckedFigure,
  type Flood,
  type FloodContext,
  probeDuring,
  startTarget,
  validationProbe,
} from "./flood.ts";

const CHUNK = 1_000;

/** Floods of the most expensive audit query: a filter that matches no entry. */
export const AUDIT_READERS: readonly Flood[] = [1, 4].map((auditors) => ({
  name: `audit-readers-${auditors}`,
  description: `searches of a half-full audit trail for an absent tenant, ${auditors} at a time`,
  run: (context) => runFlood(context, auditors),
}));

async function runFlood(context: FloodContext, auditors: number): Promise<CheckedFigure[]> {
  const { bench, deployment } = context;
  const [entries, durationMs] = bench.quick
    ? [CHUNK, 200]
    : [LIMITS.auditEvents.default / 2, 8_000];
  const { url } = await deployment.startRedis();
  const { api, address } = await startTarget(context, { tls: false, redisUrl: url });
  const entryBytes = await fillTrails(url, entries);
  const { token } = await api.create();
  const probe = { ...validationProbe(api, token, 1_000), concurrency: 8, pauseMs: 5 };
  const baseline = await probeDuring(sleep(durationMs / 2), {
    ...probe,
    name: "validate alone",
    successRateMin: 0,
  });
  const flood = Promise.all(
    Array.from({ length: auditors }, () => readPages(deployment.api(address), durationMs)),
  );
  const validations = await probeDuring(flood, probe);
  const pageTimes = (await flood).flat();
  const pages = count("pages", pageTimes.length, "higher");
  return [
    cost("Redis memory per entry", "B", [entryBytes]),
    ...baseline,
    ...validations,
    ...(pageTimes.length === 0
      ? [{ ...pages, violation: "no auditor received a page" }]
      : [pages, latency("page", [pageTimes], 50)]),
  ];
}

/** Appends entries to each trail with the store's own Lua. Returns the Redis memory per entry. */
async function fillTrails(url: string, entries: number): Promise<number> {
  const redis = new Redis(url);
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
    for (const trail of ["audit", "denied"]) {
      for (let written = 0; written < entries; written += CHUNK) {
        await redis.eval(script, 1, keys.head(partition), trail, 0, 0, 0);
      }
    }
  }
  const usedBytes = Number(/used_memory:(\d+)/.exec(await redis.info("memory"))?.[1]);
  redis.disconnect();
  return usedBytes / (2 * PARTITION_COUNT * entries);
}

/** Pages through the trail repeatedly, and returns the latency of each successful call in ms. */
async function readPages({ admin }: SessionApi, durationMs: number): Promise<number[]> {
  const endMs = performance.now() + durationMs;
  const times: number[] = [];
  let pageToken = "";
  while (performance.now() < endMs) {
    const startMs = performance.now();
    const request = ListAuditEventsRequest.create({ tenantId: "quiet", pageToken });
    const page = await invoke(admin.listAuditEvents.bind(admin), request).catch(() => undefined);
    if (page !== undefined) times.push(performance.now() - startMs);
    pageToken = page?.nextPageToken ?? "";
  }
  return times;
}
