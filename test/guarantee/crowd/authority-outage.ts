import { setTimeout as sleep } from "node:timers/promises";

import type { Finding } from "../../kit/scenario.js";
import { type FleetReport, formatSeconds, sharedMs } from "../../kit/services/service-fleet.js";
import { BOUND_MS, type Play, type Stage } from "./deployment.js";
import { RedisLoad } from "./redis-load.js";

/*
 * F-29: no replica is left for minutes, and services go on asking as often as before. They say
 * "valid" for as long as L, then "unavailable", and never "invalid". Once the authority is back,
 * they do not run it or its Redis over.
 */

const REPLICAS = 2;
const BEFORE_MS = 8_000;
const AFTER_MS = 10_000;

/** The absence of the whole authority. */
export const AUTHORITY_AWAY: Play = {
  name: "authority-away",
  description: "every replica is killed, and comes back later, beside 100 SDKs under load",
  play,
};

async function play(stage: Stage): Promise<readonly Finding[]> {
  const replicas = [];
  while (replicas.length < REPLICAS) replicas.push(await stage.startReplica());
  const services = await stage.startServices(replicas, {
    services: 100,
    sessions: 40,
    validationsPerSecond: 300,
    loginsPerSecond: 0,
  });
  const load = new RedisLoad(stage.redis);
  await sleep(BEFORE_MS);

  await Promise.all(replicas.map(async ({ child }) => await child.kill("SIGKILL")));
  const goneAtMs = sharedMs();
  await sleep(stage.options.awaySeconds * 1000);
  const away = services.latest;
  const backAtMs = sharedMs();
  await Promise.all(replicas.map(async ({ port }) => await stage.startReplica({ port })));
  const steady = await services.untilSteady();
  await sleep(AFTER_MS);
  load.close();

  return [
    { name: "away for", value: formatSeconds(backAtMs - goneAtMs), isWithin: undefined },
    ...findAnswers(services.reports, { goneAtMs, away, steady }),
    {
      name: "steady again",
      value: `all ${formatSeconds(steady.atMs - backAtMs)} after the start of the replicas`,
      isWithin: undefined,
    },
    load.findPeak({ untilMs: goneAtMs, sinceMs: backAtMs }),
  ];
}

interface Moments {
  readonly goneAtMs: number;
  /** The last report of the absence, and the first after it that all were steady in. */
  readonly away: FleetReport;
  readonly steady: FleetReport;
}

function findAnswers(
  reports: readonly FleetReport[],
  { goneAtMs, away, steady }: Moments,
): readonly Finding[] {
  const before = reports.findLast(({ atMs }) => atMs <= goneAtMs) ?? away;
  const after = reports.at(-1) ?? steady;
  const acceptedMs = away.lastValidAtMs - goneAtMs;
  const rates = [ratePerSecond(reports[0] ?? before, before), ratePerSecond(steady, after)];
  return [
    {
      name: "accepted",
      value: `until ${formatSeconds(acceptedMs)} after the authority had gone, at most ${formatSeconds(BOUND_MS)}`,
      // ρ of the promise is for clocks of different machines.
      isWithin: acceptedMs <= BOUND_MS,
    },
    {
      name: "meanwhile",
      value:
        `${String(away.unavailable - before.unavailable)} answers "unavailable", ` +
        `${String(after.invalid)} "invalid"`,
      isWithin: after.invalid === 0 && away.unavailable > before.unavailable,
    },
    {
      name: "afterwards",
      value: `${String(after.valid - steady.valid)} answers "valid", ${String(after.unavailable - steady.unavailable)} "unavailable"`,
      isWithin: after.valid > steady.valid && after.unavailable === steady.unavailable,
    },
    {
      name: "validations",
      value: `${rates.map((rate) => rate.toFixed(0)).join(" a second before, ")} after`,
      isWithin: undefined,
    },
  ];
}

/** The validations that were answered in a second, between two reports. */
function ratePerSecond(from: FleetReport, to: FleetReport): number {
  const [earlier, later] = [from, to].map((each) => each.valid + each.invalid + each.unavailable);
  return (((later ?? 0) - (earlier ?? 0)) / (to.atMs - from.atMs)) * 1000;
}
