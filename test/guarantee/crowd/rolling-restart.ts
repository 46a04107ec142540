import { setTimeout as sleep } from "node:timers/promises";

import type { AuthorityProcess } from "../../kit/deployment/deployment.ts";
import { formatSeconds, sharedMs } from "../../kit/services/service-fleet.ts";
import type { Scenario, CrowdDeployment } from "./deployment.ts";
import type { Finding } from "./findings.ts";
import { findLosses, total } from "./losses.ts";

/*
 * R10, F-25, B-14: each authority instance in turn drains on SIGTERM, and a new process takes its
 * port, as in an upgrade. Meanwhile no validation, login or logout may fail, and no service may
 * miss a revocation.
 */

const INSTANCES = 2;
const WATCHERS = 1_000;
/** The pause between starting one instance and stopping the next. */
const PAUSE_MS = 1_000;

export const ROLLING_RESTART: Scenario = {
  name: "rolling-restart",
  description: "two authority instances are restarted in turn, with 1,000 SDKs under load",
  run,
};

async function run(deployment: CrowdDeployment): Promise<readonly Finding[]> {
  const instances: AuthorityProcess[] = [];
  while (instances.length < INSTANCES) instances.push(await deployment.startInstance());
  const crowd = await deployment.startServices(instances, {
    // These SDKs share one event loop, so only the callers below make measured calls.
    services: WATCHERS,
    sessions: 0,
    validationsPerSecond: 0,
    loginsPerSecond: 0,
  });
  const callers = await deployment.startServices(instances, {
    services: 10,
    sessions: 20,
    validationsPerSecond: 100,
    loginsPerSecond: 20,
  });
  const drainedMs: number[] = [];
  const exits: (number | null)[] = [];
  for (let round = 0; round < deployment.options.rounds; round += 1) {
    for (const [index, { child, port }] of instances.entries()) {
      const sinceMs = sharedMs();
      exits.push((await child.kill("SIGTERM")).code);
      drainedMs.push(sharedMs() - sinceMs);
      instances[index] = await deployment.startInstance({ port });
      await sleep(PAUSE_MS);
    }
  }
  const losses = await findLosses([crowd, callers]);
  await Promise.all([crowd.untilSteady(), callers.untilSteady()]);
  return [
    {
      name: "restarts",
      value: `${String(exits.length)}, drained within ${formatSeconds(Math.max(...drainedMs))} each`,
      isWithin: exits.every((code) => code === 0),
    },
    {
      name: "streams",
      value: `${String(total([crowd, callers], "streamsOpened"))} opened by ${String(total([crowd, callers], "services"))} SDKs`,
      isWithin: undefined,
    },
    ...losses,
  ];
}
