import { setTimeout as sleep } from "node:timers/promises";

import { type FleetReport, formatSeconds, sharedMs } from "../../kit/services/service-fleet.ts";
import { BOUND_MS, type Scenario, type CrowdDeployment } from "./deployment.ts";
import type { Finding } from "./findings.ts";
import { RedisLoad } from "./redis-load.ts";

/*
 * F-29: every authority instance is down for minutes, while services validate at their usual rate.
 * They get "valid" for up to L, then "unavailable", and never "invalid". When the authority
 * returns, they must not overload it or Redis. No instance has followed the log meanwhile, so a new
 * generation begins, and every client clears its cache.
 */

const INSTANCES = 2;
const BEFORE_MS = 8_000;
const AFTER_MS = 10_000;

export const AUTHORITY_OUTAGE: Scenario = {
  name: "authority-away",
  description: "every authority instance is killed and later restarted, with 100 SDKs under load",
  run,
};

async function run(deployment: CrowdDeployment): Promise<readonly Finding[]> {
  const instances = [];
  while (instances.length < INSTANCES) instances.push(await deployment.startInstance());
  const services = await deployment.startServices(instances, {
    services: 100,
    sessions: 40,
    validationsPerSecond: 300,
    loginsPerSecond: 0,
  });
  const load = new RedisLoad(deployment.redis);
  await sleep(BEFORE_MS);

  await Promise.all(instances.map(async ({ child }) => await child.kill("SIGKILL")));
  const killedAtMs = sharedMs();
  await sleep(deployment.options.outageSeconds * 1000);
  const endOfOutage = services.latest;
  const restartedAtMs = sharedMs();
  await Promise.all(instances.map(async ({ port }) => await deployment.startInstance({ port })));
  const steady = await services.untilSteady();
  await sleep(AFTER_MS);
  load.close();

  return [
    { name: "outage", value: formatSeconds(restartedAtMs - killedAtMs), isWithin: undefined },
    ...checkResults(services.reports, { killedAtMs, endOfOutage, steady }),
    {
      name: "steady again",
      value: `all ${formatSeconds(steady.atMs - restartedAtMs)} after the instances were started`,
      isWithin: undefined,
    },
    ...load.findRecovery({ untilMs: killedAtMs, sinceMs: restartedAtMs }, INSTANCES),
  ];
}

interface Timeline {
  readonly killedAtMs: number;
  readonly endOfOutage: FleetReport;
  readonly steady: FleetReport;
}

function checkResults(
  reports: readonly FleetReport[],
  { killedAtMs, endOfOutage, steady }: Timeline,
): readonly Finding[] {
  const before = reports.findLast(({ atMs }) => atMs <= killedAtMs) ?? endOfOutage;
  const after = reports.at(-1) ?? steady;
  const acceptedMs = endOfOutage.lastValidAtMs - killedAtMs;
  const rates = [ratePerSecond(reports[0] ?? before, before), ratePerSecond(steady, after)];
  return [
    {
      name: "accepted",
      value: `until ${formatSeconds(acceptedMs)} after the authority was killed, at most ${formatSeconds(BOUND_MS)}`,
      // The guarantee's clock drift allowance ρ does not apply on a single machine.
      isWithin: acceptedMs <= BOUND_MS,
    },
    {
      name: "during the outage",
      value:
        `${String(endOfOutage.unavailable - before.unavailable)} results "unavailable", ` +
        `${String(after.invalid)} "invalid"`,
      isWithin: after.invalid === 0 && endOfOutage.unavailable > before.unavailable,
    },
    {
      name: "afterwards",
      value: `${String(after.valid - steady.valid)} results "valid", ${String(after.unavailable - steady.unavailable)} "unavailable"`,
      isWithin: after.valid > steady.valid && after.unavailable === steady.unavailable,
    },
    {
      name: "validations",
      value: `${rates.map((rate) => rate.toFixed(0)).join(" a second before, ")} after`,
      isWithin: undefined,
    },
  ];
}

function ratePerSecond(from: FleetReport, to: FleetReport): number {
  const [earlier, later] = [from, to].map((each) => each.valid + each.invalid + each.unavailable);
  return (((later ?? 0) - (earlier ?? 0)) / (to.atMs - from.atMs)) * 1000;
}
