import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { subjectPartition } from "#server/session/partition.ts";
import { TRIM_MARGIN_MS } from "#server/store/reaper.ts";
import { Device, RotationTrigger, ValidationOutcome } from "@coatcheck/proto";
import type { Redis } from "ioredis";
import { expect, it } from "vitest";

import { claims } from "../../kit/clients/provider-calls.ts";
import type { SessionApi } from "../../kit/clients/session-api.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { runCli } from "../../kit/process/run-cli.ts";
import { startRestrictedRedis } from "../../kit/redis/acl.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { subjectOf } from "../contract/world.ts";
import { describeApiTests, useRedisStore } from "./use-store.ts";

useRedisStore();

describeApiTests("rpc/privacy");

const subject = "canary-name@example.com";
const device = Device.create({ id: "canary-id", ipAddress: "192.0.2.77", userAgent: "canary-ua" });
const PERSONAL = /canary-[a-z]+|192\.0\.2\.77/g;

/** Starts Redis with the documented ACL, and an instance whose archive file cannot be written. */
async function start() {
  const restricted = deployment.use(await startRestrictedRedis());
  const redis = restricted.server.admin;
  const binding = { ip_address: "warn", user_agent: "warn" };
  const configuration = {
    policies: {
      default: { history_versions: 2, max_private_attribute_bytes: 100, binding },
    },
    limits: { audit_retention: "10m", log_retention: "10m", store_wait_max: "10s" },
  };
  const archive = deployment.folder();
  const env = {
    COATCHECK_ARCHIVE_FILE: join(archive, "ended.jsonl"),
    COATCHECK_JOURNAL_DIR: join(deployment.folder(), "journal"),
  };
  const { address, api } = await deployment.startAuthorityProcess({
    redisUrl: restricted.url,
    configuration,
    env,
  });
  await eventually(async () => (await redis.keys("*:e")).length === 16);
  // Passport's regenerate() revokes the visitor's session, and nothing links the login to it.
  const visitor = Device.create({ userAgent: "canary-visitor" });
  const { token } = await api.create({ subject: "", device: visitor });
  await api.revoke({ target: { $case: "token", value: token } });
  await eventually(async () => (await redis.keys("*:e:r")).length === 0);
  rmSync(archive, { recursive: true });
  await redis.config("SET", "rdbcompression", "no");
  /** Returns the personal data in a snapshot, which also has the entries that a stream hides. */
  async function dumped(): Promise<string[]> {
    await redis.save();
    const [, folder = ""] = await redis.config("GET", "dir");
    const snapshot = readFileSync(join(folder, "dump.rdb"), "latin1");
    return [...new Set(snapshot.match(PERSONAL))].sort();
  }
  return { api, address, redis, dumped };
}

/** Gives the subject data in every place that can hold some, and returns the tokens. */
async function fill(api: SessionApi, redis: Redis): Promise<string[]> {
  const attributes = new Map([["email", "canary-old"]]);
  const personalData = { subject, device, attributes };
  const deleted = await api.create(personalData);
  const revoked = await api.create(personalData);
  await api.revokeSubject({ subject, reasonAdmin: "canary-note" });
  const anonymous = await api.create({ ...personalData, subject: "" });
  const bound = await api.rotate({
    ...{ token: anonymous.token, trigger: RotationTrigger.LOGIN, bindSubject: subject },
    provider: claims({ subject: "canary-sub", sessionId: "canary-sid" }),
    privateAttributes: new Map([["refresh_token", "canary-private"]]),
  });
  const sessionId = bound.session?.sessionId ?? "";
  await api.update({ sessionId, set: new Map([["email", "canary-new"]]) });
  // As after the record's retention, only the archive's queue still has this session.
  await redis.del(await redis.keys(`*:s:${deleted.session?.sessionId ?? ""}`));
  await api.revokeSubject({ subject, scope: { $case: "exceptSessionId", value: sessionId } });
  return [deleted, revoked, anonymous, bound].map(({ token }) => token);
}

/** Moves the time of every partition forward, from where it keeps running. */
async function advanceTo(redis: Redis, atMs: number): Promise<void> {
  for (const head of await redis.keys("*:head")) await redis.hset(head, "now", atMs);
}

it("leaves nothing of a subject in a dump of a busy Redis at the time that erasure printed", async () => {
  const { api, address, redis, dumped } = await start();
  const tokens = await fill(api, redis);
  expect(await dumped()).toEqual(
    expect.arrayContaining([
      ...["192.0.2.77", "canary-id", "canary-name", "canary-new", "canary-old"],
      ...["canary-private", "canary-sid", "canary-sub", "canary-ua"],
    ]),
  );

  const args = ["--target", address, "--json", "subjects", "erase", "acme", subject, "--yes"];
  const { complete_at } = JSON.parse((await runCli(args)).stdout) as { complete_at: string };

  const ageing = ["canary-name", "canary-note", "canary-visitor"];
  expect((await dumped()).filter((text) => !ageing.includes(text))).toEqual([]);
  // If the log were only trimmed, these events would keep the bytes of their stream node in Redis.
  await advanceTo(redis, Date.parse(complete_at) - 300_000);
  await api.revokeSubject({ subject: subjectOf(subjectPartition("acme", subject)) });
  expect(await dumped()).toContain("canary-name");
  await advanceTo(redis, Date.parse(complete_at) - TRIM_MARGIN_MS);
  await sleep(TRIM_MARGIN_MS);
  expect(await dumped()).toEqual([]);
  expect(await redis.keys("*}:o:*")).toEqual([]);
  for (const token of tokens) {
    expect((await api.validate(token)).outcome).toBe(ValidationOutcome.NOT_FOUND);
  }
});
