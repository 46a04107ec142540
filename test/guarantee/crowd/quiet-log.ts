import { setTimeout as sleep } from "node:timers/promises";

import { formatSeconds } from "../../kit/services/service-fleet.ts";
import type { Scenario, CrowdDeployment } from "./deployment.ts";
import type { Finding } from "./findings.ts";
import { findLosses } from "./losses.ts";

/*
 * F-16: no session is revoked for minutes. The services' caches must stay fresh throughout, and
 * every service must then receive the first revocation.
 */

const INSTANCES = 2;

export const QUIET_LOG: Scenario = {
  name: "quiet-log",
  description: "100 SDKs on an idle revocation log, followed by the first revocations",
  run,
};

async function run(deployment: CrowdDeployment): Promise<readonly Finding[]> {
  const instances = [];
  while (instances.length < INSTANCES) instances.push(await deployment.startInstance());
  const options = { services: 100, sessions: 20, validationsPerSecond: 100, loginsPerSecond: 0 };
  const watchers = await deployment.startServices(instances, options);
  const before = watchers.reports.length;
  await sleep(deployment.options.outageSeconds * 1000);
  const quiet = watchers.reports.slice(before);
  const staleReports = quiet.filter(({ fresh, services }) => fresh < services);

  const callers = await deployment.startServices(instances, {
    ...options,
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
      name: "fresh caches",
      value: `all of them in ${String(quiet.length - staleReports.length)} of ${String(quiet.length)} reports`,
      isWithin: staleReports.length === 0,
    },
    ...(await findLosses([watchers, callers])),
  ];
}
