import { setTimeout as sleep } from "node:timers/promises";

import type { Finding } from "../../kit/scenario.js";
import { formatSeconds } from "../../kit/services/service-fleet.js";
import type { Play, Stage } from "./deployment.js";
import { findLosses } from "./losses.js";

/*
 * F-16: for minutes nobody ends a session. Services go on trusting their memory all the while, and then
 * hear of the first revocation.
 */

const REPLICAS = 2;

/** A time in which nothing is revoked. */
export const QUIET_LOG: Play = {
  name: "quiet-log",
  description: "100 SDKs to which nothing happens, and then the first revocations",
  play,
};

async function play(stage: Stage): Promise<readonly Finding[]> {
  const replicas = [];
  while (replicas.length < REPLICAS) replicas.push(await stage.startReplica());
  const orders = { services: 100, sessions: 20, validationsPerSecond: 100, loginsPerSecond: 0 };
  const watchers = await stage.startServices(replicas, orders);
  const before = watchers.reports.length;
  await sleep(stage.options.awaySeconds * 1000);
  const quiet = watchers.reports.slice(before);
  const doubtful = quiet.filter(({ fresh, services }) => fresh < services);

  const callers = await stage.startServices(replicas, {
    ...orders,
    services: 5,
    loginsPerSecond: 5,
  });
  await callers.until(({ revoked }) => revoked > 0);
  return [
    {
      name: "quiet for",
      value: formatSeconds((quiet.at(-1)?.atMs ?? 0) - (quiet[0]?.atMs ?? 0)),
      isWithin: quiet.length > 0,
    },
    {
      name: "fresh memory",
      value: `all of them in ${String(quiet.length - doubtful.length)} of ${String(quiet.length)} looks`,
      isWithin: doubtful.length === 0,
    },
    ...(await findLosses([watchers, callers])),
  ];
}
