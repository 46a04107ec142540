// Redis only: an authority is not ready while its Redis user lacks a required permission.

import type { AuthorityOptions } from "#server/authority/create-authority.ts";
import { systemClock } from "#server/base/clock.ts";
import { inspectRedis } from "#server/store/redis/doctor/inspect-redis.ts";
import { credentials } from "@grpc/grpc-js";
import { describe, expect, it } from "vitest";

import { HealthClient } from "../../kit/clients/health.ts";
import type { SessionApi } from "../../kit/clients/session-api.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { CollectedLog } from "../../kit/telemetry/collected-log.ts";
import { eventually } from "../../kit/time/eventually.ts";

const SHARED =
  "~cc:* &cc:nudge -@all +eval +evalsha +script|load +info +time +publish +subscribe +get +set " +
  "+del +exists +pexpireat +hget +hset +hsetnx +hmget +hdel +hincrby +hscan +xadd +xlen +xrange " +
  "+xrevrange +zadd +zcard +zcount +zrange +zrangebyscore +zrem";
/** The commands that commit 12c9e9ef ran. */
const FIRST_RELEASE = `${SHARED} +xtrim +zrank +zrevrange`;
/** The ACL line that commit ae8e04c9 documented. It must stay sufficient. */
const SECOND_RELEASE = `${SHARED} +zscan +zremrangebyscore +lpop +rpush +lindex +wait +pfadd +pfcount`;

async function deploy(rules: string, options: AuthorityOptions = {}, config = {}) {
  const server = await deployment.startRedis({ config });
  const { admin } = server;
  await admin.call("ACL", "SETUSER", "app", "on", ">hunter2", ...rules.split(" "));
  const url = `redis://app:hunter2@127.0.0.1:${server.port}`;
  const log = new CollectedLog();
  const redis = { url, log, namespace: "cc:" };
  const { address, api } = await deployment.startAuthority({ ...options, redis });
  const health = deployment.use(new HealthClient(address, credentials.createInsecure()));
  return {
    admin,
    api,
    health,
    untilHealth: (status: string) => eventually(async () => (await health.check("")) === status),
    /** The last ACL line in the log. */
    loggedLine: () =>
      log.entries.flatMap(({ message }) => /ACL SETUSER .*/.exec(message) ?? []).at(-1),
    diagnose: async () => {
      const inspected = { url, namespace: "cc:", clock: systemClock, noAudit: options.noAudit };
      return (await inspectRedis(inspected)).find(({ check }) => check === "permissions");
    },
  };
}

async function createAndRevoke(api: SessionApi): Promise<boolean> {
  const { token } = await api.create();
  return (await api.revoke({ target: { $case: "token", value: token } })).found;
}

describe("an authority whose Redis user lacks a required permission", () => {
  it.each([
    [
      "those added since the first release",
      FIRST_RELEASE,
      "+lindex +lpop +pfadd +pfcount +rpush +zremrangebyscore +zscan +wait",
    ],
    ["a command that the doctor needs too", `${SECOND_RELEASE} -hget`, "+hget"],
    ["the keys", `${SECOND_RELEASE} resetkeys`, "~cc:*"],
    ["the channel", `${SECOND_RELEASE} resetchannels`, "&cc:nudge"],
    ["the Pub/Sub commands", "~* &* +@all -@pubsub", "+publish +subscribe"],
  ])("is not ready until the logged line is run: %s", async (_lacking, rules, grants) => {
    const { admin, api, health, untilHealth, loggedLine, diagnose } = await deploy(rules);
    const line = `ACL SETUSER app ${grants}`;

    expect(await health.check("")).toBe("NOT_SERVING");
    expect(await health.check("liveness")).toBe("SERVING");
    expect(loggedLine()).toBe(line);
    expect(await diagnose()).toMatchObject({
      level: "refuse",
      detail: expect.stringContaining(line) as string,
    });

    await admin.call("ACL", ...line.split(" ").slice(1));
    await untilHealth("SERVING");

    expect(await createAndRevoke(api)).toBe(true);
    expect(await diagnose()).toMatchObject({ level: "ok" });
  });

  it("stops being ready once a call fails on a permission that was removed", async () => {
    const { admin, api, untilHealth } = await deploy(SECOND_RELEASE);
    await untilHealth("SERVING");

    await admin.call("ACL", "SETUSER", "app", "-rpush");

    await expect(api.create()).rejects.toThrow("UNAVAILABLE");
    await untilHealth("NOT_SERVING");
  });
});

describe("an authority stays ready", () => {
  it.each([
    { title: "with the second release's ACL line", removed: "", noAudit: false, level: "ok" },
    {
      title: "without optional permissions",
      removed: " -pfadd -pfcount -wait -subscribe",
      noAudit: false,
      level: "warn",
    },
    {
      title: "without the audit trail",
      removed: " -lindex -lpop -rpush -zremrangebyscore",
      noAudit: true,
      level: "warn",
    },
  ])("$title", async ({ removed, noAudit, level }) => {
    const { api, health, untilHealth, diagnose } = await deploy(SECOND_RELEASE + removed, {
      noAudit,
    });

    await untilHealth("SERVING");

    expect(await createAndRevoke(api)).toBe(true);
    expect(await diagnose()).toMatchObject({ level });
    expect(await health.check("")).toBe("SERVING");
  });

  it("if Redis cannot check a command because it was renamed", async () => {
    const { untilHealth, diagnose } = await deploy(
      "~* &* +@all",
      {},
      { "rename-command WAIT": "X" },
    );

    await untilHealth("SERVING");

    expect(await diagnose()).toMatchObject({ level: "ok" });
  });
});
