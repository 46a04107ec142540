import { setTimeout as sleep } from "node:timers/promises";

import { formatSeconds, sharedMs } from "../../kit/services/service-fleet.ts";
import type { Scenario, CrowdDeployment } from "./deployment.ts";
import type { Finding } from "./findings.ts";
import { findLosses, total } from "./losses.ts";
import { RedisLoad } from "./redis-load.ts";

/*
 * B-12, J-29: one of two authority instances is killed, and all its clients reconnect to the other
 * at once. They must resume from their positions, with little extra load on Redis.
 */

const WATCHERS = 2_000;
const PROCESSES = 2;
/**
 * The largest allowed staleness bound L, because each SDK sends a Sync every L/3 and 2,000 of them
 * share the cores with the authority.
 */
const STORM_BOUND_MS = 60_000;
const BEFORE_MS = 6_000;
const AFTER_MS = 8_000;
/** B-12: how soon all clients must be steady again. */
const STEADY_WITHIN_MS = 60_000;

export const RECONNECT_STORM: Scenario = {
  name: "reconnect-storm",
  description: "2,000 SDKs on two authority instances, one of which is killed (kill -9)",
  run,
};

async function run(deployment: CrowdDeployment): Promise<readonly Finding[]> {
  const env = { COATCHECK_MAX_STALENESS: String(STORM_BOUND_MS) };
  const instances = [
    await deployment.startInstance({ env }),
    await deployment.startInstance({ env }),
  ];
  const crowd = await Promise.all(
    Array.from({ length: PROCESSES }, async () => {
      return await deployment.startServices(instances, {
        // These SDKs share one event loop, so only the callers below make measured calls.
        services: WATCHERS / PROCESSES,
        sessions: 0,
        validationsPerSecond: 0,
        loginsPerSecond: 0,
      });
    }),
  );
  const callers = await deployment.startServices(instances, {
    services: 5,
    sessions: 20,
    validationsPerSecond: 50,
    loginsPerSecond: 5,
  });
  const fleets = [...crowd, callers];
  const load = new RedisLoad(deployment.redis);
  await sleep(BEFORE_MS);

  const streams = total(fleets, "streamsOpened");
  const killedAtMs = sharedMs();
  await instances[0]?.child.kill("SIGKILL");
  // A process still reports a steady state until it notices the kill.
  await sleep(AFTER_MS);
  await Promise.all(fleets.map(async (services) => await services.untilSteady()));
  load.close();
  const steadyAtMs = Math.max(...fleets.map((services) => services.unsteadyUntilMs(killedAtMs)));
  const steadyAfterMs = steadyAtMs - killedAtMs;
  const reopenedStreams = total(fleets, "streamsOpened") - streams;

  return [
    {
      name: "streams",
      value: `${String(reopenedStreams)} of ${String(total(fleets, "services"))} reopened on the other instance`,
      isWithin: reopenedStreams > 0,
    },
    {
      name: "steady again",
      value: `all after ${formatSeconds(steadyAfterMs)}, at most ${formatSeconds(STEADY_WITHIN_MS)}`,
      isWithin: steadyAfterMs <= STEADY_WITHIN_MS,
    },
    load.findPeak({ untilMs: killedAtMs, sinceMs: killedAtMs }),
    ...(await findLosses(fleets)),
  ];
}
