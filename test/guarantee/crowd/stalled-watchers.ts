import { setTimeout as sleep } from "node:timers/promises";

import { WatchRevocationsRequest } from "@coatcheck/proto";

import { SessionApi } from "../../kit/clients/session-api.ts";
import type { AuthorityProcess } from "../../kit/deployment/deployment.ts";
import type { Child } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";
import {
  formatSeconds,
  lastJsonLine,
  type ServiceFleet,
  sharedMs,
} from "../../kit/services/service-fleet.ts";
import { metricValue, scrape } from "../../kit/telemetry/prometheus.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { BOUND_MS, type Scenario, type CrowdDeployment } from "./deployment.ts";
import type { Finding } from "./findings.ts";
import { findLosses } from "./losses.ts";
import type { StuckOptions, StuckReport } from "./stuck-process.ts";

/*
 * B-11, F-11, J-16: four kinds of watchers stop reading. Two are raw streams that read nothing or
 * only the first message. They request a backlog that fills their messages, so that each costs the
 * most memory. The other two are SDKs, in a process paused with SIGSTOP and in one with a blocked
 * event loop, and must recover when they run again.
 */

const PHASE_MS = 5_000;
/** The number of raw streams, and of SDKs in each of the paused and the blocked process. */
const STUCK_WATCHERS = 800;
const STOPPED_SERVICES = 100;
const LAGGING_SHARE = 0.75;
const KIB = 1024;
/** A generous timeout for steps whose duration is not measured. */
const TIMEOUT_MS = 120_000;
/** Events in one partition: more than the 256 that a message has at most. */
const BACKLOG = 300;
/** B-11: 64 MB per 1,000 watchers. Each has one 32 KiB message, and as much for its connection. */
const GROWTH_MAX_KIB = 64;
/** The authority resets a stalled stream a second after L. The margin is for a busy machine. */
const CUT_FACTOR_MAX = 1.5;
/** Latency for healthy watchers should not change. The margin is for noise. */
const LATENCY_FACTOR_MAX = 3;

export const STALLED_WATCHERS: Scenario = {
  name: "stalled-watchers",
  description: "1,000 watchers that stop reading, beside 20 SDKs that read",
  run,
};

async function run(deployment: CrowdDeployment): Promise<readonly Finding[]> {
  const metrics = `127.0.0.1:${String(await freePort())}`;
  const instance = await deployment.startInstance({
    env: { COATCHECK_METRICS_LISTEN: metrics },
    nodeArgs: ["--import=./test/guarantee/crowd/memory-on-signal.ts"],
  });
  const request = await prepareBacklog(instance);
  const idleFleet = {
    services: STOPPED_SERVICES,
    sessions: 1,
    validationsPerSecond: 0,
    loginsPerSecond: 0,
  };
  const stopped = await deployment.startServices([instance], idleFleet);
  const blocked = await deployment.startServices([instance], idleFleet);
  const healthy = await deployment.startServices([instance], {
    services: 20,
    sessions: 20,
    validationsPerSecond: 100,
    loginsPerSecond: 50,
  });
  await sleep(PHASE_MS);
  const baselineBytes = await memoryOf(instance.child, 1);

  const stalledAtMs = sharedMs();
  stopped.child.pause();
  process.kill(blocked.child.pid, "SIGUSR2");
  const watchers = deployment.scaled(STUCK_WATCHERS);
  const options: StuckOptions = { address: instance.address, watchers, request };
  const stuck = deployment.startChild("stuck", "test/guarantee/crowd/stuck-process.ts", options);
  // At any moment, some watchers are reconnecting.
  const lagging = await untilAtLeast(LAGGING_SHARE * watchers, {
    address: metrics,
    name: "coatcheck_watchers",
    state: "lagging",
  });
  const stalledBytes = await memoryOf(instance.child, 2);
  const cut = await untilAtLeast(watchers + stopped.options.services, {
    address: metrics,
    name: "coatcheck_watchers_closed_total",
    cause: "too-slow",
  });
  const cutAtMs = sharedMs();

  process.kill(stuck.pid, "SIGTERM");
  stopped.child.resume();
  const { cutAfterMs, otherwise } = await eventually(() => {
    const report = lastJsonLine(stuck) as StuckReport;
    return report.open === 0 && report;
  });
  await Promise.all([stopped.untilSteady(), blocked.untilSteady()]);
  const healedAtMs = sharedMs();
  await sleep(PHASE_MS);
  const growthKib = (stalledBytes - baselineBytes) / lagging / KIB;
  return [
    {
      name: "memory",
      value:
        `${mib(baselineBytes)} before, ${mib(stalledBytes)} with ${String(lagging)} stalled: ` +
        `${growthKib.toFixed(1)} KiB each, at most ${String(GROWTH_MAX_KIB)}`,
      isWithin: growthKib <= GROWTH_MAX_KIB,
    },
    {
      name: "reset as too slow",
      value:
        `${String(cut)} streams, ${String(otherwise)} ended otherwise; ` +
        `the slowest reset after ${formatSeconds(cutAfterMs)}, L is ${formatSeconds(BOUND_MS)}`,
      isWithin: cutAfterMs <= CUT_FACTOR_MAX * BOUND_MS,
    },
    compareLatency(healthy, { stalledAtMs, cutAtMs, healedAtMs }),
    ...(await findLosses([stopped, blocked, healthy])),
  ];
}

/** Appends events to one partition, and returns the request of a watcher that has missed them. */
async function prepareBacklog({ address }: AuthorityProcess): Promise<string> {
  const api = new SessionApi(address);
  try {
    const { heads: position, deploymentId } = await api.sync();
    const deadline = Date.now() + TIMEOUT_MS;
    await Promise.all(
      Array.from({ length: BACKLOG }, async () => {
        await api.revokeSubject({ subject: "nobody" }, { deadline });
      }),
    );
    const request = WatchRevocationsRequest.create({ position, deploymentId });
    return Buffer.from(WatchRevocationsRequest.encode(request).finish()).toString("base64");
  } finally {
    api.close();
  }
}

/** Compares the healthy watchers' revocation latency with and without stalled watchers. */
function compareLatency(
  { reports }: ServiceFleet,
  timeline: { readonly stalledAtMs: number; readonly cutAtMs: number; readonly healedAtMs: number },
): Finding {
  const { stalledAtMs, cutAtMs, healedAtMs } = timeline;
  function median(isInPhase: (atMs: number) => boolean): number {
    const latencies = reports
      .filter(({ atMs }) => isInPhase(atMs))
      .map((each) => each.receivedAfterMs);
    const sorted = latencies.filter((each) => each !== null).toSorted((a, b) => a - b);
    return sorted[sorted.length >> 1] ?? NaN;
  }
  const baselineMs = median((atMs) => atMs < stalledAtMs || atMs > healedAtMs);
  const stalledMs = median((atMs) => atMs > stalledAtMs && atMs < cutAtMs);
  return {
    name: "revocation latency",
    value:
      `${baselineMs.toFixed(1)} ms alone, ${stalledMs.toFixed(1)} ms with stalled watchers: ` +
      `${(stalledMs / baselineMs).toFixed(2)} times, at most ${String(LATENCY_FACTOR_MAX)}`,
    isWithin: stalledMs <= LATENCY_FACTOR_MAX * baselineMs,
  };
}

async function untilAtLeast(
  minimum: number,
  {
    address,
    name,
    ...labels
  }: Readonly<Record<"address" | "name", string>> & Readonly<Record<string, string>>,
): Promise<number> {
  return await eventually(
    async () => {
      const value = metricValue((await scrape(address)).text, name, labels) ?? 0;
      return value >= minimum && value;
    },
    { timeoutMs: TIMEOUT_MS, intervalMs: 100 },
  );
}

/** Triggers `memory-on-signal.ts` and returns its nth measurement, in bytes. */
async function memoryOf(child: Child, nth: number): Promise<number> {
  process.kill(child.pid, "SIGUSR2");
  const [, bytes] = await child.waitForLine(new RegExp(`^memory ${String(nth)}: (\\d+)$`));
  return Number(bytes);
}

function mib(bytes: number): string {
  return `${(bytes / KIB / KIB).toFixed(1)} MiB`;
}
