// The Redis replicas behind one endpoint, as at a managed service.

import { parseRedisUrl } from "#server/store/redis/connection/redis-url.ts";
import { TrustMode } from "#server/store/redis/connection/trust-mode.ts";
import { RedundancyMonitor } from "#server/store/redis/doctor/redundancy-monitor.ts";
import type { ScriptClient } from "#server/store/redis/scripts/script-loader.ts";
import { expect, it } from "vitest";

import { deployment } from "../../../kit/deployment/vitest.ts";
import { CollectedLog } from "../../../kit/telemetry/collected-log.ts";
import { ManualClock } from "../../../kit/time/manual-clock.ts";
import { CHECK_MS, diagnose, lost, POLL, startInstance, TWO_DECLARED } from "./redundancy.ts";

it("counts neither a frozen nor a loading Redis replica, and expects only declared ones", async () => {
  const primary = await deployment.startRedis();
  const { url } = primary;
  const frozen = await deployment.startRedis({ replicaOf: primary });
  const [declared, managed] = [await startInstance(url, TWO_DECLARED), await startInstance(url)];
  await declared.until({ replicas: [1, 1], sentinels: [undefined, undefined] });

  await primary.admin.mset(Array.from({ length: 200 }, (_, index) => `filler:${index}`));
  const loading = await deployment.startRedis({ config: { "key-load-delay": "900000" } });
  await loading.admin.replicaof("127.0.0.1", primary.port);
  await expect.poll(() => primary.admin.info(), POLL).toContain(`${loading.port},state=online`);
  expect(await diagnose(url, "replicas", TWO_DECLARED)).toContain("in sync: 1 of 2");

  frozen.pause();
  await managed.until({ replicas: [0, undefined] });
  await declared.until({ replicas: [0, 2] });
  expect(managed.lines()).toEqual([]);
});

it("reports nothing about a service that hides its Redis replicas", async () => {
  const { url } = await deployment.startRedis();
  const replicas = { total: Infinity, required: 0, maxLagMs: 0, isDurable: true };
  const instance = await startInstance(url, { replicas });

  await instance.until({ replicas: [undefined, undefined] });

  expect(instance.lines()).toEqual([]);
});

it("claims no recovery while Redis is unreachable", async () => {
  const primary = await deployment.startRedis();
  const instance = await startInstance(primary.url, TWO_DECLARED);
  await instance.untilLogged(lost("Redis replicas in sync: 0 of 2"));

  await instance.until({ replicas: [0, 2] }, 20);
  await primary.kill();
  await instance.until({ replicas: [undefined, undefined] });

  expect(instance.lines()).toHaveLength(1);
});

it("logs no shortage that only one check finds", async () => {
  const primary = await deployment.startRedis();
  const [clock, log] = [new ManualClock(), new CollectedLog()];
  const mode = new TrustMode(parseRedisUrl(primary.url), TWO_DECLARED);
  const nodes = { client: primary.admin as ScriptClient, mode, sentinels: undefined };
  const monitor = new RedundancyMonitor({ ...nodes, clock, log });

  monitor.start();
  await expect.poll(() => monitor.redundancy.replicasMissing, POLL).toBe(2);
  expect(log.entries).toEqual([]);

  clock.advance(CHECK_MS);
  await expect.poll(() => log.entries, POLL).toHaveLength(1);
});
