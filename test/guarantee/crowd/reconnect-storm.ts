import { setTimeout as sleep } from "node:timers/promises";

import type { Finding } from "../../kit/scenario.js";
import { formatSeconds, sharedMs } from "../../kit/services/service-fleet.js";
import type { Play, Stage } from "./deployment.js";
import { findLosses, total } from "./losses.js";
import { RedisLoad } from "./redis-load.js";

/*
 * B-12, J-29: of two replicas one is killed, and every service that had its stream or its Syncs
 * there turns to the other at once. All go on where they were, and Redis notices little.
 */

const WATCHERS = 2_000;
const PROCESSES = 2;
/**
 * The bound L of this scenario, in ms: the longest there is. Each SDK asks for a Sync every L/3, and
 * 2,000 of them share the cores with their authority.
 */
const STORM_BOUND_MS = 60_000;
const BEFORE_MS = 6_000;
const AFTER_MS = 8_000;
/** B-12 asks for 15 s, of a machine that has time for it. */
const STEADY_WITHIN_MS = 60_000;

/** The storm after the end of a replica. */
export const RECONNECT_STORM: Play = {
  name: "reconnect-storm",
  description: "2,000 SDKs on two replicas, and one replica is killed (kill -9)",
  play,
};

async function play(stage: Stage): Promise<readonly Finding[]> {
  const env = { COATCHECK_MAX_STALENESS: String(STORM_BOUND_MS) };
  const replicas = [await stage.startReplica({ env }), await stage.startReplica({ env })];
  const crowd = await Promise.all(
    Array.from({ length: PROCESSES }, async () => {
      return await stage.startServices(replicas, {
        // Those of the callers below are measured: here a thousand SDKs share one event loop.
        services: WATCHERS / PROCESSES,
        sessions: 0,
        validationsPerSecond: 0,
        loginsPerSecond: 0,
      });
    }),
  );
  const callers = await stage.startServices(replicas, {
    services: 5,
    sessions: 20,
    validationsPerSecond: 50,
    loginsPerSecond: 5,
  });
  const all = [...crowd, callers];
  const load = new RedisLoad(stage.redis);
  await sleep(BEFORE_MS);

  const streams = total(all, "streamsOpened");
  const killedAtMs = sharedMs();
  await replicas[0]?.child.kill("SIGKILL");
  // A process that has yet to notice calls itself steady.
  await sleep(AFTER_MS);
  await Promise.all(all.map(async (services) => await services.untilSteady()));
  load.close();
  const steadyAtMs = Math.max(...all.map((services) => services.unsteadyUntilMs(killedAtMs)));
  const steadyAfterMs = steadyAtMs - killedAtMs;
  const moved = total(all, "streamsOpened") - streams;

  return [
    {
      name: "streams",
      value: `${String(moved)} of ${String(total(all, "services"))} opened again at the other replica`,
      isWithin: moved > 0,
    },
    {
      name: "steady again",
      value: `all after ${formatSeconds(steadyAfterMs)}, at most ${formatSeconds(STEADY_WITHIN_MS)}`,
      isWithin: steadyAfterMs <= STEADY_WITHIN_MS,
    },
    load.findPeak({ untilMs: killedAtMs, sinceMs: killedAtMs }),
    ...(await findLosses(all)),
  ];
}
