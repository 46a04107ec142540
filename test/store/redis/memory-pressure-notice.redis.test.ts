// The notice that sessions are still evicted if only COATCHECK_EVICT_IDLE_SESSIONS_AFTER is set.

import { expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { runCli } from "../../kit/process/run-cli.ts";

const IDLE_ONLY = { COATCHECK_EVICT_IDLE_SESSIONS_AFTER: "1h" };
const NOTICE = /carts.* idle for 1h.*COATCHECK_EVICT_IDLE_SESSIONS_AFTER=off/g;

it("is logged once at the start", async () => {
  const { url: redisUrl } = await deployment.startRedis();

  const { child } = await deployment.startAuthorityProcess({ redisUrl, env: IDLE_ONLY });
  await child.kill("SIGTERM");

  expect((child.stdout + child.stderr).match(NOTICE)).toHaveLength(1);
});

it("is advice from the doctor, which --strict does not count", async () => {
  const env = { COATCHECK_REDIS_URL: (await deployment.startRedis()).url, ...IDLE_ONLY };

  const idleOnly = await runCli(["doctor", "--strict"], env);
  const both = await runCli(["doctor", "--strict"], {
    ...env,
    COATCHECK_EVICT_UNUSED_SESSIONS_AFTER: "15m",
  });

  expect(idleOnly.stdout).toMatch(new RegExp(`^warn +idle-eviction .*${NOTICE.source}`, "ms"));
  expect(both.stdout).not.toContain("idle-eviction");
  // The error lists every check that counts.
  expect(idleOnly.stderr).toMatch(/failed these checks: .*user/);
  expect([idleOnly.code, idleOnly.stderr]).toEqual([both.code, both.stderr]);
});
