// Upgrades Redis on three hosts as docs/operations/hosts.md says: the replicas first.

import { expect, it, onTestFinished } from "vitest";

import { eventually } from "../../kit/time/eventually.ts";
import { AcknowledgedWrites } from "../../store/redis/topologies/acknowledged-writes.ts";
import { type Host, STEP_DOWN, ThreeHosts } from "../../store/redis/topologies/three-hosts.ts";
import { installServer } from "../servers/binaries.ts";

it("finishes without a loss, even if the old primary cannot load a full copy", async () => {
  const newer = installServer({ program: "redis-server", version: "8.8.0" });
  const setup = new ThreeHosts();
  onTestFinished(() => setup.close());
  await setup.init();
  await setup.start();
  const writes = new AcknowledgedWrites(setup.connect());
  async function stepDown(host: Host): Promise<string> {
    const { code, output } = await setup.run(host, STEP_DOWN);
    expect(code, output).toBe(0);
    return output;
  }
  async function upgrade(host: Host): Promise<void> {
    await host.node?.kill("SIGTERM");
    setup.startNode(host, newer);
    await eventually(async () => (await host.redis.info()).includes("redis_version:8.8.0"));
    await setup.untilSettled();
  }
  const old = await setup.primary();

  for (const host of setup.hosts.filter((each) => each !== old)) {
    await stepDown(host);
    await upgrade(host);
  }
  await stepDown(old);

  // A write of its own forces a full copy, as a failover without the pause does.
  const { address, redisPort } = await setup.untilSettled();
  await old.redis
    .pipeline()
    .replicaof("NO", "ONE")
    .incr("own")
    .replicaof(address, redisPort)
    .exec();
  await old.node?.waitForLine(/Can't handle RDB format version/);
  await stepDown(old);
  await upgrade(old);

  expect(await writes.findLost()).toEqual([]);
  expect(await setup.wentBack()).toEqual([]);
}, 900_000);
