import { setTimeout as sleep } from "node:timers/promises";

import type { AuthorityProcess } from "../../kit/deployment/deployment.js";
import type { Finding } from "../../kit/scenario.js";
import { formatSeconds, sharedMs } from "../../kit/services/service-fleet.js";
import type { Play, Stage } from "./deployment.js";
import { findLosses, total } from "./losses.js";

/*
 * R10, F-25, B-14: every replica in turn gets a SIGTERM, drains and ends, and a new process takes
 * its port, as in a deployment of a new version. Services validate, log in and out, and listen
 * all the while, and nothing of that fails or is missed.
 */

const REPLICAS = 2;
const WATCHERS = 1_000;
/** The time between a replica's start and the end of the next one. */
const PAUSE_MS = 1_000;

/** The restarts of all replicas in turn. */
export const ROLLING_RESTART: Play = {
  name: "rolling-restart",
  description: "two replicas restarted in turn, again and again, beside 1,000 SDKs under load",
  play,
};

async function play(stage: Stage): Promise<readonly Finding[]> {
  const replicas: AuthorityProcess[] = [];
  while (replicas.length < REPLICAS) replicas.push(await stage.startReplica());
  const crowd = await stage.startServices(replicas, {
    // Those of the callers below are measured: here a thousand SDKs share one event loop.
    services: WATCHERS,
    sessions: 0,
    validationsPerSecond: 0,
    loginsPerSecond: 0,
  });
  const callers = await stage.startServices(replicas, {
    services: 10,
    sessions: 20,
    validationsPerSecond: 100,
    loginsPerSecond: 20,
  });
  const drainedMs: number[] = [];
  const exits: (number | null)[] = [];
  for (let round = 0; round < stage.options.rounds; round += 1) {
    for (const [index, { child, port }] of replicas.entries()) {
      const sinceMs = sharedMs();
      exits.push((await child.kill("SIGTERM")).code);
      drainedMs.push(sharedMs() - sinceMs);
      replicas[index] = await stage.startReplica({ port });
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
