import { setTimeout as sleep } from "node:timers/promises";

import { WatchRevocationsRequest } from "@coatcheck/proto";

import { SessionApi } from "../../kit/clients/session-api.js";
import type { AuthorityProcess } from "../../kit/deployment/deployment.js";
import type { Child } from "../../kit/process/child.js";
import { freePort } from "../../kit/process/free-port.js";
import type { Finding } from "../../kit/scenario.js";
import {
  formatSeconds,
  lastJsonLine,
  type ServiceFleet,
  sharedMs,
} from "../../kit/services/service-fleet.js";
import { metricValue, scrape } from "../../kit/telemetry/prometheus.js";
import { eventually } from "../../kit/time/eventually.js";
import { BOUND_MS, type Play, type Stage } from "./deployment.js";
import { findLosses } from "./losses.js";
import type { StuckOrders, StuckReport } from "./stuck-process.js";

/*
 * B-11, F-11, J-16: watchers that do not read, in four ways: not even their first message, only
 * that one, in a process that was stopped (SIGSTOP), and in one whose event loop is blocked. The
 * first two ask for a stretch of the log that fills their messages, so that each costs as much
 * memory as it can. The last two are SDKs, which have to be whole again once they run.
 */

const PHASE_MS = 5_000;
/** Watchers that do not read by themselves; and SDKs in the stopped process, and in the blocked one. */
const STUCK = 800;
const STOPPED = 100;
const LAGGING_SHARE = 0.75;
const KIB = 1024;
/** The time that a busy machine may take for what is measured by its outcome alone. */
const PATIENCE_MS = 120_000;
/** Events in one partition: more than the 256 that a message has at most. */
const BACKLOG = 300;
/** B-11: 64 MB for a thousand. That is one message of 32 KiB, and as much for a connection. */
const GROWTH_MAX_KIB = 64;
/** A stream is reset a second after L. What is above is for a busy machine: without the guard none is. */
const CUT_FACTOR_MAX = 1.5;
/** Healthy watchers hear as late as before. What is above is more than the noise of a machine. */
const LATENESS_FACTOR_MAX = 3;

/** The watchers that stop reading. */
export const STALLED_WATCHERS: Play = {
  name: "stalled-watchers",
  description: "1,000 watchers that stop reading, beside 20 SDKs that read",
  play,
};

async function play(stage: Stage): Promise<readonly Finding[]> {
  const metrics = `127.0.0.1:${String(await freePort())}`;
  const replica = await stage.startReplica({
    env: { COATCHECK_METRICS_LISTEN: metrics },
    nodeArgs: ["--import=tsx", "--import=./test/guarantee/crowd/memory-on-signal.ts"],
  });
  const request = await prepareBacklog(replica);
  const sleepers = {
    services: STOPPED,
    sessions: 1,
    validationsPerSecond: 0,
    loginsPerSecond: 0,
  };
  const stopped = await stage.startServices([replica], sleepers);
  const blocked = await stage.startServices([replica], sleepers);
  const healthy = await stage.startServices([replica], {
    services: 20,
    sessions: 20,
    validationsPerSecond: 100,
    loginsPerSecond: 50,
  });
  await sleep(PHASE_MS);
  const usualBytes = await memoryOf(replica.child, 1);

  const stalledAtMs = sharedMs();
  stopped.child.pause();
  process.kill(blocked.child.pid, "SIGUSR2");
  const watchers = stage.sized(STUCK);
  const orders: StuckOrders = { address: replica.address, watchers, request };
  const stuck = stage.startChild("stuck", "test/guarantee/crowd/stuck-process.ts", orders);
  // Some are always on their way back.
  const lagging = await untilAtLeast(LAGGING_SHARE * watchers, {
    address: metrics,
    name: "coatcheck_watchers",
    state: "lagging",
  });
  const stalledBytes = await memoryOf(replica.child, 2);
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
  const growthKib = (stalledBytes - usualBytes) / lagging / KIB;
  return [
    {
      name: "memory",
      value:
        `${mib(usualBytes)} before, ${mib(stalledBytes)} with ${String(lagging)} stalled: ` +
        `${growthKib.toFixed(1)} KiB each, at most ${String(GROWTH_MAX_KIB)}`,
      isWithin: growthKib <= GROWTH_MAX_KIB,
    },
    {
      name: "cut",
      value:
        `${String(cut)} streams, ${String(otherwise)} ended otherwise; ` +
        `the slowest reset after ${formatSeconds(cutAfterMs)}, L is ${formatSeconds(BOUND_MS)}`,
      isWithin: cutAfterMs <= CUT_FACTOR_MAX * BOUND_MS,
    },
    compareLateness(healthy, { stalledAtMs, cutAtMs, healedAtMs }),
    ...(await findLosses([stopped, blocked, healthy])),
  ];
}

/** Appends events to one partition, and returns the request of a watcher that has missed them. */
async function prepareBacklog({ address }: AuthorityProcess): Promise<string> {
  const api = new SessionApi(address);
  try {
    const { heads: position, deploymentId } = await api.sync();
    const deadline = Date.now() + PATIENCE_MS;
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

/** Compares how late the healthy hear of a revocation beside the stalled with before and after. */
function compareLateness(
  { reports }: ServiceFleet,
  moments: { readonly stalledAtMs: number; readonly cutAtMs: number; readonly healedAtMs: number },
): Finding {
  const { stalledAtMs, cutAtMs, healedAtMs } = moments;
  function median(isMeant: (atMs: number) => boolean): number {
    const meant = reports.filter(({ atMs }) => isMeant(atMs)).map((each) => each.receivedAfterMs);
    const sorted = meant.filter((each) => each !== null).toSorted((a, b) => a - b);
    return sorted[sorted.length >> 1] ?? NaN;
  }
  const alone = median((atMs) => atMs < stalledAtMs || atMs > healedAtMs);
  const beside = median((atMs) => atMs > stalledAtMs && atMs < cutAtMs);
  return {
    name: "healthy ones hear",
    value:
      `after ${alone.toFixed(1)} ms alone, ${beside.toFixed(1)} ms beside the stalled: ` +
      `${(beside / alone).toFixed(2)} times, at most ${String(LATENESS_FACTOR_MAX)}`,
    isWithin: beside <= LATENESS_FACTOR_MAX * alone,
  };
}

/** Waits until a metric is at least `least`, and returns it. */
async function untilAtLeast(
  least: number,
  {
    address,
    name,
    ...labels
  }: Readonly<Record<"address" | "name", string>> & Readonly<Record<string, string>>,
): Promise<number> {
  return await eventually(
    async () => {
      const value = metricValue((await scrape(address)).text, name, labels) ?? 0;
      return value >= least && value;
    },
    { timeoutMs: PATIENCE_MS, intervalMs: 100 },
  );
}

/** Has a process collect garbage, and returns the bytes that it prints for the nth time. */
async function memoryOf(child: Child, nth: number): Promise<number> {
  process.kill(child.pid, "SIGUSR2");
  const [, bytes] = await child.waitForLine(new RegExp(`^memory ${String(nth)}: (\\d+)$`));
  return Number(bytes);
}

function mib(bytes: number): string {
  return `${(bytes / KIB / KIB).toFixed(1)} MiB`;
}
