// Stops Redis replicas and Sentinels, and reads the gauges, the log and the doctor's advice.

import { expect, it } from "vitest";

import { deployment } from "../../../kit/deployment/vitest.ts";
import { metricValue, scrape } from "../../../kit/telemetry/prometheus.ts";
import { ManualClock } from "../../../kit/time/manual-clock.ts";
import { CHECK_MS, diagnose, lost, POLL, startInstance, startSetup } from "./redundancy.ts";

it("reports dead Redis replicas once, also to a new instance, until they return", async () => {
  const { primary, replicas, url } = await startSetup(2);
  await primary.admin.config("SET", "min-replicas-to-write", "1");
  const instance = await startInstance(url);
  await instance.until({ replicas: [2, 0], sentinels: [3, 0] });
  expect(await diagnose(url, "replicas")).toMatch(/^ok/);

  await replicas[0]?.kill();
  await instance.untilLogged(lost("Redis replicas in sync: 1 of 2"));
  await instance.until({ replicas: [1, 1] }, 30);
  expect(await diagnose(url, "replicas")).toMatch(/^advice: Redis replicas in sync: 1 of 2/);

  await primary.admin.config("SET", "min-replicas-to-write", "0");
  expect(await diagnose(url, "single-loss")).toMatch(/^ok/);
  await replicas[1]?.kill();
  await instance.untilLogged(lost("Redis replicas in sync: 0 of 2"));
  const late = await startInstance(url);
  await late.untilLogged(lost("Redis replicas in sync: 0 of 2"));
  await late.until({ replicas: [0, 2], sentinels: [3, 0] });

  await Promise.all(replicas.map((replica) => replica.start()));
  await instance.untilLogged("info: Enough Redis replicas are in sync again");
  expect(instance.lines().slice(0, 2)).toEqual([
    lost("Redis replicas in sync: 1 of 2"),
    lost("Redis replicas in sync: 0 of 2"),
  ]);
});

it("reports dead and frozen Sentinels, and a dead Redis replica even without them", async () => {
  const { replicas, sentinels, url } = await startSetup(1);
  const instance = await startInstance(url);
  await instance.until({ replicas: [1, 0], sentinels: [3, 0] });
  expect(instance.lines()).toEqual([]);

  await sentinels[0]?.kill();
  await instance.untilLogged(lost("Sentinels that answer: 2 of 3"));
  expect(await diagnose(url, "sentinels")).toMatch(/^advice: .*that answer: 2 of 3/);
  sentinels[1]?.pause();
  await instance.untilLogged(lost("Sentinels that answer: 1 of 3"));
  await instance.until({ sentinels: [1, 2] });

  await sentinels[2]?.kill();
  await instance.until({ sentinels: [0, 3] });
  await replicas[0]?.kill();
  await instance.until({ replicas: [0, 1] });

  sentinels[1]?.resume();
  await Promise.all([sentinels[0]?.start(), sentinels[2]?.start()]);
  await instance.untilLogged("info: Enough Sentinels answer again");
});

it("exports the counts as gauges", async () => {
  const { replicas, sentinels, url } = await startSetup(2);
  await Promise.all([...replicas, sentinels[0]].map(async (server) => await server?.kill()));
  const clock = new ManualClock();
  const { metricsAddress = "" } = await deployment.startAuthority({
    metricsListen: { host: "127.0.0.1", port: 0 },
    redis: { url, clock },
  });

  async function read(): Promise<readonly (number | undefined)[]> {
    clock.advance(CHECK_MS);
    const { text } = await scrape(metricsAddress);
    return [
      metricValue(text, "coatcheck_store_replicas_in_sync"),
      metricValue(text, "coatcheck_store_redundancy_missing", { kind: "replicas" }),
      metricValue(text, "coatcheck_store_sentinels_answering"),
      metricValue(text, "coatcheck_store_redundancy_missing", { kind: "sentinels" }),
    ];
  }

  await expect.poll(read, POLL).toEqual([0, 2, 2, 1]);
});
