// The Redis replicas that the primaries of a cluster lack.

import { expect, it } from "vitest";

import { deployment } from "../../../kit/deployment/vitest.ts";
import { freePort } from "../../../kit/process/free-port.ts";
import { eventually } from "../../../kit/time/eventually.ts";
import { diagnose, lost, POLL, startInstance } from "./redundancy.ts";

const QUICK = { "cluster-node-timeout": "1000" };

it("reports a primary that lost its Redis replica, until it has another", async () => {
  const cluster = await deployment.startRedis({
    topology: "cluster",
    primaries: 2,
    replicas: 1,
    config: QUICK,
  });
  const { url, servers } = cluster;
  const [primary] = servers;
  const instance = await startInstance(url);
  await instance.until({ replicas: [0, 0] });

  await servers[2]?.kill();
  const shortage = `127.0.0.1:${primary.port}: Redis replicas in sync: 0 of 1`;
  await instance.untilLogged(lost(shortage));
  await expect
    .poll(async () => (await diagnose(url, "replicas")).match(/^advice.*/gm), POLL)
    .toEqual([`advice: ${shortage}. Start or replace the missing ones`]);

  await primary.admin.call("ACL", "SETUSER", "default", "-cluster|nodes");
  await instance.until({ replicas: [0, undefined] });
  const denials = JSON.stringify(await primary.admin.call("ACL", "LOG"));
  expect(denials).toMatch(/^\[\["count",1,/);
  await primary.admin.call("ACL", "SETUSER", "default", "+cluster|nodes");

  const busPort = String(await freePort());
  const config = { "cluster-enabled": "yes", "cluster-port": busPort };
  const replacement = await deployment.startRedis({ config });
  const { admin, port } = replacement;
  await primary.admin.call("CLUSTER", "MEET", "127.0.0.1", port, busPort);
  const id = await primary.admin.cluster("MYID");
  await eventually(() => admin.cluster("REPLICATE", id));
  await instance.untilLogged("info: Enough Redis replicas are in sync again");
  await expect.poll(() => primary.admin.cluster("NODES"), POLL).toMatch(/ slave[^]* slave/);
  await instance.until({ replicas: [0, 0] });
  await expect.poll(() => diagnose(url, "replicas"), POLL).not.toContain("in sync");

  await replacement.kill();
  await instance.until({ replicas: [0, 1] });
});

it("reports the primary that a failover has left without a Redis replica", async () => {
  const { url, servers } = await deployment.startRedis({
    topology: "cluster",
    replicas: 1,
    config: QUICK,
  });

  await servers[0].kill();
  await servers[3]?.admin.cluster("FAILOVER", "TAKEOVER");
  const instance = await startInstance(url.replace(/\d+$/, String(servers[1]?.port)));

  await instance.until({ replicas: [0, 1] });
});
