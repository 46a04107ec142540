// Real Redis replicas and Sentinels, and a store and the doctor that report on their loss.

import { setTimeout as sleep } from "node:timers/promises";

import { systemClock } from "#server/base/clock.ts";
import type { TrustSettings } from "#server/store/redis/connection/trust-mode.ts";
import { inspectRedis } from "#server/store/redis/doctor/inspect-redis.ts";
import { expect } from "vitest";

import { deployment } from "../../../kit/deployment/vitest.ts";
import type { RedisServer } from "../../../kit/redis/start-redis.ts";
import { CollectedLog } from "../../../kit/telemetry/collected-log.ts";
import { ManualClock } from "../../../kit/time/manual-clock.ts";
import { createStore } from "../fixtures.ts";

export const POLL = { timeout: 15_000, interval: 50 };
export const CHECK_MS = 5_000;
const NEVER_MS = 1e9;
export const TWO_DECLARED = { replicas: { total: 2, required: 1, maxLagMs: 3_000 } };

/** Each pair is the number that works and the number that is missing. */
type Gauges = Partial<Record<"replicas" | "sentinels", readonly (number | undefined)[]>>;

export function lost(shortage: string): string {
  return `warn: Redis has lost redundancy. ${shortage}. Run coatcheck doctor`;
}

/** Starts a store whose checks run only when the test moves its clock. */
export async function startInstance(url: string, settings: TrustSettings = {}) {
  const [clock, log] = [new ManualClock(), new CollectedLog()];
  const store = createStore(url, { clock, log, reapIntervalMs: NEVER_MS, ...settings });
  await store.start();
  async function check(): Promise<Gauges> {
    clock.advance(CHECK_MS);
    await sleep(20);
    const { redundancy } = store.health();
    return {
      replicas: [redundancy?.replicasInSync, redundancy?.replicasMissing],
      sentinels: [redundancy?.sentinelsAnswering, redundancy?.sentinelsMissing],
    };
  }
  function lines(): readonly string[] {
    return log.entries
      .filter(({ message }) => /redundancy|^Enough/.test(message))
      .map(({ level, message }) => `${level}: ${message}`);
  }
  /** Waits for the gauges, and then checks often enough to log them, and to repeat that by mistake. */
  async function until(gauges: Gauges, checks = 6): Promise<void> {
    await expect.poll(check, POLL).toMatchObject(gauges);
    for (let count = 0; count < checks; count += 1) await check();
  }
  async function untilLogged(line: string): Promise<void> {
    await expect.poll(() => check().then(() => lines().at(-1)), POLL).toBe(line);
  }
  return { lines, until, untilLogged };
}

export async function diagnose(url: string, name: string, settings: TrustSettings = {}) {
  const { namespace } = deployment;
  const findings = await inspectRedis({ url, namespace, clock: systemClock, ...settings });
  return findings
    .filter(({ check }) => check === name)
    .map(({ level, isAdvice, detail }) => `${isAdvice === true ? "advice" : level}: ${detail}`)
    .join("\n");
}

export async function startSentinel(primary: RedisServer): Promise<RedisServer> {
  const sentinel = await deployment.startRedis({
    sentinelConf: [
      `sentinel monitor main 127.0.0.1 ${primary.port} 2`,
      "sentinel down-after-milliseconds main 2000",
    ],
  });
  const periods = ["info-period", 200, "publish-period", 200, "tilt-trigger", 60_000];
  await sentinel.admin.call("SENTINEL", "DEBUG", ...periods);
  return sentinel;
}

export function urlOf(sentinels: readonly RedisServer[]): string {
  return `redis+sentinel://${sentinels.map(({ port }) => `127.0.0.1:${port}`).join(",")}/main`;
}

/** Resolves once every Sentinel knows every other process. */
export async function startSetup(replicaCount: number, sentinelCount = 3) {
  const primary = await deployment.startRedis();
  const replicas = await Promise.all(
    Array.from({ length: replicaCount }, () => deployment.startRedis({ replicaOf: primary })),
  );
  const sentinels = await Promise.all(
    Array.from({ length: sentinelCount }, () => startSentinel(primary)),
  );
  for (const { admin } of sentinels) {
    await expect
      .poll(() => admin.info("sentinel"), POLL)
      .toContain(`slaves=${replicaCount},sentinels=${sentinelCount}`);
  }
  await expect.poll(() => primary.admin.info("replication"), POLL).not.toContain(",offset=0,");
  return { primary, replicas, sentinels, url: urlOf(sentinels) };
}
