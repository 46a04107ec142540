// Follows the advice of the doctor and of the manual on real Redis servers.

import { readFileSync } from "node:fs";

import { systemClock } from "#server/base/clock.ts";
import type { TrustSettings } from "#server/store/redis/connection/trust-mode.ts";
import { inspectRedis } from "#server/store/redis/doctor/inspect-redis.ts";
import { describe, expect, it } from "vitest";

import { deployment } from "../../../kit/deployment/vitest.ts";
import { ROOT } from "../../../kit/process/child.ts";
import { runCli } from "../../../kit/process/run-cli.ts";
import { withLeastPrivilege } from "../../../kit/redis/acl.ts";
import { eventually } from "../../../kit/time/eventually.ts";
import { startFleet } from "../votes/fleet.ts";

/** Returns the settings in the first code block under a heading of the manual. */
function settingsIn(page: string, heading: string): Record<string, string> {
  const text = readFileSync(`${ROOT}docs/operations/${page}`, "utf8");
  const block = text.split(`# ${heading}\n`)[1]?.split("```")[1] ?? "";
  const lines = [...block.matchAll(/^([\w-]+)[ =](.+)$/gm)];
  expect(lines).not.toEqual([]);
  return Object.fromEntries(lines.map(([, name = "", value = ""]) => [name, value]));
}

async function diagnose(url: string, settings: TrustSettings = {}, name = "single-loss") {
  const { namespace } = deployment;
  const findings = await inspectRedis({ url, namespace, clock: systemClock, ...settings });
  const finding = findings.find(({ check }) => check === name);
  return finding && `${finding.level}: ${finding.detail}`;
}

describe("the doctor", () => {
  it("names the fatal losses as Redis replicas are added and required", async () => {
    const primary = await deployment.startRedis();
    const { url } = primary;
    const withoutConfig = await withLeastPrivilege(url);
    const anyNode = /^warn: .* loses the primary or a Redis replica.*voters\.md/;
    expect(await diagnose(url)).toMatch(/^ok: the service stops if it loses this Redis node/);

    await deployment.startRedis({ replicaOf: primary });
    expect(await diagnose(url)).toMatch(/^ok: .*survives.*provided that/);
    await primary.admin.config("SET", "min-replicas-to-write", "1");
    expect(await diagnose(url)).toMatch(anyNode);
    expect(await diagnose(withoutConfig)).toMatch(anyNode);
    expect(await diagnose(url, { needsVotes: true })).toContain("min-replicas-to-write 0");

    await deployment.startRedis({ replicaOf: primary });
    expect(await diagnose(url)).toMatch(/^ok: .*survives/);
    expect(await diagnose(withoutConfig)).toMatch(/^warn: cannot tell/);
    const replicas = { total: 2, required: 2, maxLagMs: 3_000 };
    expect(await diagnose(url, { replicas })).toMatch(anyNode);
  });

  it("advises votes for one Redis replica, and states the cost of requiring it", async () => {
    const primary = await deployment.startRedis();
    await deployment.startRedis({ replicaOf: primary });

    expect(await diagnose(primary.url, {}, "replicas")).toMatch(
      /instances vote.*init --sentinel.*min-replicas-to-write 1.*any Redis node then stops/,
    );
  });

  it("does not count its advice under --strict", async () => {
    const primary = await deployment.startRedis({ config: { "min-replicas-to-write": "1" } });
    await deployment.startRedis({ replicaOf: primary });

    const run = await runCli(["doctor", "--strict"], { COATCHECK_REDIS_URL: primary.url });

    expect(run.stdout).toMatch(/warn +single-loss/);
    expect(run.stderr).toMatch(/failed these checks: .*user/);
    expect(run.stderr).not.toContain("single-loss");
  });

  it("names a cluster that is too small, and its primaries without a replica", async () => {
    const { url, servers } = await deployment.startRedis({ topology: "cluster", primaries: 2 });

    const found = await diagnose(url);

    expect(found).toMatch(/^warn: .*three primaries/);
    expect(found).toContain(`:${servers[0].port}`);
  });

  it("names the voters once one is missing", async () => {
    const { old, voters } = await startFleet();
    expect(await diagnose(old.url, { needsVotes: true })).toMatch(/^ok: .*survives.* voter/);

    await voters[0].stop();

    await eventually(
      async () => (await diagnose(old.url, { needsVotes: true }))?.includes("loses a voter"),
      { intervalMs: 500 },
    );
  });
});

describe("the manual", () => {
  it("has required settings that allow a login on a single node", async () => {
    const config = settingsIn("redis.md", "Required settings");
    const { url } = await deployment.startRedis({ config });

    expect(await diagnose(url, {}, "replicas")).toMatch(/^ok/);
    const { api } = await deployment.startAuthorityProcess({ redisUrl: url });
    expect(await api.create()).toHaveProperty("token");
  });

  it("keeps a managed single node's bound when maintenance replaces the node", async () => {
    const env = settingsIn("redis.md", "Declare a single node");
    const old = await deployment.startRedis();
    await withLeastPrivilege(old.url);
    const endpoint = await deployment.startProxy(old);
    const redisUrl = `redis://coatcheck:password@${endpoint.address}`;
    const { api } = await deployment.startAuthorityProcess({ redisUrl, env });
    async function revoke() {
      const { session } = await api.create();
      return await api.revoke({ target: { $case: "sessionId", value: session?.sessionId ?? "" } });
    }
    const { effectiveWithin } = await revoke();

    const next = await deployment.startRedis({ replicaOf: old });
    await withLeastPrivilege(next.url);
    await old.close();
    await next.admin.replicaof("NO", "ONE");
    endpoint.redirect(next.port);

    await eventually(revoke);
    expect(effectiveWithin).toBeDefined();
    expect((await eventually(revoke)).effectiveWithin).toBeDefined();
  });

  it("moves voters to a new Redis with their sessions and logouts", async () => {
    const { old, next, voters, promote } = await startFleet();
    const [kept, ended] = [await voters[0].login(), await voters[0].login()];
    await voters[0].revoke(ended.sessionId);

    for (const voter of voters) await voter.stop();
    await promote();
    await old.close();
    await Promise.all(voters.map((voter) => voter.start({ url: next.url })));

    expect(await voters[1].firstOutcome(kept.token)).toBe("VALID");
    expect(await voters[1].firstOutcome(ended.token)).toBe("REVOKED");
  });

  it("moves voters to an empty Redis, where an instance without a disk joins them", async () => {
    const { old, voters } = await startFleet();
    const { token } = await voters[0].login();
    const empty = await deployment.startRedis();
    const url = await withLeastPrivilege(empty.url);

    for (const voter of voters) await voter.stop();
    await old.close();
    await Promise.all(voters.map((voter) => voter.start({ url })));
    const env = { COATCHECK_REQUIRE_VOTES: "1" };
    const { api } = await deployment.startAuthorityProcess({ redisUrl: url, env });

    expect(await voters[1].firstOutcome(token)).toBe("NOT_FOUND");
    expect(await eventually(() => api.create())).toHaveProperty("token");
  });
});
