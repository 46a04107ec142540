// A crawler fills a small Redis faster than its sessions reach the minimum age, in real time.

import { setTimeout as sleep } from "node:timers/promises";

import { expect, it } from "vitest";

import { deployment } from "../../../kit/deployment/vitest.ts";
import { runCli } from "../../../kit/process/run-cli.ts";
import { bytesOfKeys, steadyLuaMemory } from "../../../kit/redis/memory.ts";

const LIMIT = 24 * 2 ** 20;
const USERS = 4_000;

it("evicts the crawler's sessions, and none of the users' security entries", async () => {
  const { url: redisUrl, admin } = await deployment.startRedis({
    config: { maxmemory: String(LIMIT), "slowlog-max-len": "0" },
  });
  await steadyLuaMemory(admin);
  const env = { COATCHECK_EVICT_UNUSED_SESSIONS_AFTER: "1m" };
  const [first, second] = await Promise.all([
    deployment.startAuthorityProcess({ redisUrl, env }),
    deployment.startAuthorityProcess({ redisUrl, env }),
  ]);
  const sessions = deployment.sdk(first);
  await sessions.ready();
  for (let user = 0; user < USERS; user += 50) {
    const subjects = Array.from({ length: 50 }, (_, index) => `user-${user + index}`);
    await Promise.all(subjects.map((subject) => sessions.create({ subject })));
  }
  // More than the reserve, which would stay anyway.
  expect((await bytesOfKeys(admin, "*}:a:audit*")) / LIMIT).toBeGreaterThan(0.06);
  async function crawl(length: number): Promise<boolean> {
    const results = await Promise.allSettled(Array.from({ length }, () => sessions.create()));
    return results.some(({ status }) => status === "fulfilled");
  }
  async function evicted(): Promise<number> {
    const heads = await admin.keys("*}:head");
    const counts = await Promise.all(heads.map((key) => admin.hget(key, "evicted")));
    return counts.reduce((sum, count) => sum + Number(count), 0);
  }

  for (let refused = 0; refused < 20;) if (!(await crawl(50))) refused += 1;
  const deadlineMs = performance.now() + 120_000;
  while ((await evicted()) < 1_000) {
    expect(performance.now(), "the crawler's sessions stay").toBeLessThan(deadlineMs);
    await Promise.all([crawl(10), sleep(100)]);
  }

  const args = ["audit", "--no-routine", "--limit", String(2 * USERS), "--json"];
  const { stdout } = await runCli(args, { COATCHECK_TARGET: second.address });
  expect(stdout.match(/"method": ?"\w+"/g)?.length).toBe(USERS);
}, 400_000);
