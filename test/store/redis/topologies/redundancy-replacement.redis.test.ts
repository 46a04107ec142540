// Behind Sentinels, a replaced host, a small setup and a denial are no lost redundancy.

import { expect, it } from "vitest";

import { deployment } from "../../../kit/deployment/vitest.ts";
import { diagnose, POLL, startInstance, startSentinel, startSetup, urlOf } from "./redundancy.ts";

it("follows a failover, and ends once the host is replaced at another address", async () => {
  const { primary, replicas, sentinels, url } = await startSetup(2);
  const [old, ...remaining] = sentinels;
  const instance = await startInstance(url);

  await Promise.all([primary.kill(), old?.kill()]);
  await instance.until({ replicas: [1, 1], sentinels: [2, 1] });
  // This URL does not name the dead Sentinel.
  await expect
    .poll(() => diagnose(urlOf(remaining), "sentinels"), POLL)
    .toMatch(/^advice: .*that answer: 2 of 3/);

  const roles = await Promise.all(replicas.map(({ admin }) => admin.info("replication")));
  const promoted = replicas[roles.findIndex((role) => role.includes("role:master"))] ?? primary;
  await deployment.startRedis({ replicaOf: promoted });
  const replacement = await startSentinel(promoted);

  await instance.until({ replicas: [2, 0], sentinels: [3, 0] });
  await expect.poll(() => remaining[0]?.admin.info(), POLL).toContain("slaves=3,sentinels=4");
  await instance.until({ replicas: [2, 0], sentinels: [3, 0] });
  await expect.poll(() => diagnose(url, "replicas"), POLL).not.toContain("in sync");
  for (const each of [url, urlOf([...sentinels, replacement])]) {
    await expect.poll(() => diagnose(each, "sentinels"), POLL).toMatch(/^ok/);
  }
  const half = [...sentinels.filter((each) => !remaining.includes(each)), replacement];
  await expect
    .poll(() => diagnose(urlOf(half), "sentinels"), POLL)
    .toMatch(/^advice: .*Update COATCHECK_REDIS_URL/);
});

it("stays quiet about a small setup, and about what the Sentinels' ACL hides", async () => {
  const { sentinels } = await startSetup(0, 2);
  const [listed, other] = [sentinels.slice(0, 1), sentinels[1]];
  const instance = await startInstance(urlOf(listed));
  await instance.until({ replicas: [0, 0], sentinels: [2, 0] });

  for (const { admin } of sentinels)
    await admin.call("ACL", "SETUSER", "default", "-sentinel|sentinels");
  await instance.until({ replicas: [0, 0], sentinels: [1, 0] });
  await other?.admin.call("ACL", "SETUSER", "default", "-sentinel");
  const denied = await startInstance(urlOf(sentinels));
  await denied.until({ sentinels: [2, 0] });

  expect([...instance.lines(), ...denied.lines()]).toEqual([]);
});
