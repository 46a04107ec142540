// Redis only: the operator's commands handle a subject with 10,000 sessions in one run each.

import { Redis } from "ioredis";
import { expect, inject, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { runCli } from "../../kit/process/run-cli.ts";

const SESSIONS = 10_000;
const AT_ONCE = 50;

it("exports and erases them, with progress on stderr", { timeout: 900_000 }, async () => {
  const configuration = {
    policies: { default: { max_sessions_per_subject: 0 } },
    limits: { creates_per_subject_max: 0, store_wait_max: "10s" },
  };
  const [redisUrl, { namespace }] = [inject("redisUrl"), deployment];
  const { address, api } = await deployment.startAuthorityProcess({ redisUrl, configuration });
  const redis = new Redis(redisUrl);
  deployment.defer(redis.disconnect.bind(redis));
  for (let created = 0; created < SESSIONS; created += AT_ONCE) {
    await Promise.all(Array.from({ length: AT_ONCE }, () => api.create({ subject: "ada" })));
  }
  const records = `${namespace}*}:s:*`;
  expect(await redis.keys(records)).toHaveLength(SESSIONS);
  const subjects = ["--target", address, "--json", "subjects"];

  const exported = await runCli([...subjects, "export", "acme", "ada"]);
  const erased = await runCli([...subjects, "erase", "acme", "ada", "--yes"]);

  expect([exported.code, erased.code], exported.stderr + erased.stderr).toEqual([0, 0]);
  expect(JSON.parse(exported.stdout)).toHaveProperty("sessions.length", SESSIONS);
  expect(JSON.parse(erased.stdout)).toMatchObject({ sessions_erased: SESSIONS, newer_sessions: 0 });
  expect(await redis.keys(records)).toEqual([]);
  expect(erased.stderr).toMatch(/^(\d+ sessions erased\n){5,10}$/);
  expect(exported.stderr).toMatch(/^(\d+ sessions and \d+ audit events read\n){5,20}$/);
});
