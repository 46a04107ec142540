// A superseded primary is promoted again before it has resynchronized (P-145).

import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { partitionOf } from "#server/session/partition.ts";
import { expect, it } from "vitest";

import { deployment } from "../../../kit/deployment/vitest.ts";
import { withLeastPrivilege } from "../../../kit/redis/acl.ts";
import type { RedisServer } from "../../../kit/redis/start-redis.ts";
import { eventually } from "../../../kit/time/eventually.ts";
import { Member, startFleet } from "../votes/fleet.ts";

const DURABLE = { appendonly: "yes", appendfsync: "no" };
const LONG = { timeout: 240_000 };

/** Longer than a failback takes once nothing prevents it. */
const REFUSAL_MS = 10_000;

/** Starts three voters, and returns sessions that are on the first primary and its replica. */
async function start(url: string, old: RedisServer, next: RedisServer) {
  const voters = [0, 1, 2].map((voter) => new Member({ url, voter })) as [Member, Member, Member];
  await Promise.all(voters.map((voter) => voter.start()));
  for (const voter of voters) await voter.untilReady();
  let subject = 0;
  function login() {
    return eventually(async () => {
      const { token, session } = await voters[0].instance.api.create({ subject: `u${++subject}` });
      const sessionId = session?.sessionId ?? "";
      return partitionOf(sessionId) <= 4 && { token, sessionId };
    });
  }
  const [live, ended] = [await login(), await login()];
  await next.untilReplicaOf(old);
  return { voters, live, ended, login };
}

/** Fails over, and returns a function that kills the new primary, so that the old one is promoted. */
async function failOverWithSentinel(beforeFailover?: (third: Member) => Promise<void>) {
  const topology = { replicas: 1, downAfterMs: [3_000, 60_000, 60_000], config: DURABLE };
  const redis = await deployment.startRedis({ topology: "sentinel", ...topology });
  const [old, next] = redis.servers as [RedisServer, RedisServer];
  const fleet = await start(redis.url, old, next);
  await next.admin.config("SET", "repl-diskless-sync-delay", "600");
  await beforeFailover?.(fleet.voters[2]);
  await old.kill();
  await eventually(() => fleet.voters[0].revoke(fleet.ended.sessionId), { intervalMs: 100 });
  async function failBack(): Promise<void> {
    await old.start();
    await eventually(async () => (await old.admin.info("replication")).includes("role:slave"));
    await next.kill();
    await eventually(async () => (await redis.primary()) === old);
  }
  return { ...fleet, url: redis.url, failBack };
}

it("serves again once Sentinel has promoted the old primary", LONG, async () => {
  const { voters, live, ended, login, failBack } = await failOverWithSentinel();
  const later = await login();

  await failBack();

  for (const voter of voters) {
    expect(await voter.firstOutcome(ended.token)).toBe("REVOKED");
    expect(await voter.firstOutcome(live.token)).toBe("VALID");
    expect(await voter.firstOutcome(later.token)).toBe("NOT_FOUND");
    await voter.untilReady();
    await voter.untilLogged("Repeat every erasure");
  }
});

it("waits for a voter that missed the failover, and tolerates one new disk", LONG, async () => {
  const { voters, live, ended, url, failBack } = await failOverWithSentinel((c) => c.stop());
  const [a, b, c] = voters;
  const other = new Member({ url });
  await other.start();
  await other.until(live.token, "VALID");
  // No voter reads this logout.
  await Promise.all([a.stop(), b.stop()]);
  await other.revoke(live.sessionId);

  await failBack();
  b.journalPath = deployment.folder();
  await Promise.all([a.start(), b.start()]);
  await a.untilLogged("only if all three reach it");
  await sleep(REFUSAL_MS);
  expect(await a.outcome(ended.token)).toBe("UNAVAILABLE");
  await c.start();

  expect(await c.firstOutcome(live.token)).toBe("REVOKED");
  expect(await c.firstOutcome(ended.token)).toBe("REVOKED");
  await b.untilLogged("This instance votes");
});

it("stays out of service if a journal has lost events", LONG, async () => {
  const { voters, live, failBack } = await failOverWithSentinel();
  const [a, b] = voters;
  writeFileSync(join(b.journalPath, `${deployment.namespace.slice(0, -1)}.lost.incomplete`), "");
  await b.start();

  await failBack();

  await a.untilLogged("their journals may lack revocations");
  await sleep(REFUSAL_MS);
  expect(await a.outcome(live.token)).toBe("UNAVAILABLE");
});

it("serves again once the cluster has promoted the old primary", LONG, async () => {
  const config = { ...DURABLE, "cluster-node-timeout": "600000" };
  const cluster = await deployment.startRedis({ topology: "cluster", config });
  const next = await cluster.addReplica({ "repl-diskless-sync-delay": "600" });
  const [old] = cluster.servers;
  const { voters, live, ended } = await start(cluster.url, old, next);
  await old.kill();
  await next.admin.call("CLUSTER", "FAILOVER", "TAKEOVER");
  await eventually(() => voters[0].revoke(ended.sessionId), { intervalMs: 100 });
  await old.start();
  await eventually(async () => (await old.admin.info("replication")).includes("role:slave"));

  await next.kill();
  await old.admin.call("CLUSTER", "FAILOVER", "TAKEOVER");

  expect(await voters[1].firstOutcome(ended.token)).toBe("REVOKED");
  expect(await voters[1].firstOutcome(live.token)).toBe("VALID");
  await voters[1].untilLogged("Repeat every erasure");
});

it("reports the loss if the old primary had received part of a full copy", LONG, async () => {
  const { old, next, voters, promote } = await startFleet();
  const [a] = voters;
  const ended = await a.login();
  await promote();
  await old.admin.set("marker", "diverged");
  for (const { endpoint } of voters) endpoint.redirect(next.port);
  await eventually(() => a.revoke(ended.sessionId));
  for (let key = 0; key < 300; key += 1) await next.admin.set(`filler:${key}`, randomBytes(20_000));
  await next.admin.config("SET", "rdb-key-save-delay", "100000");
  await old.admin.replicaof("127.0.0.1", next.port);
  await eventually(async () => /master_sync_read_bytes:[1-9]/.test(await old.admin.info()));

  await next.kill();
  await old.admin.replicaof("NO", "ONE");
  for (const { endpoint } of voters) endpoint.redirect(old.port);

  expect(await old.admin.get("marker")).toBe("diverged");
  expect(await a.firstOutcome(ended.token)).toBe("REVOKED");
  await eventually(() =>
    JSON.stringify(voters.map(({ log }) => log.entries)).includes("Repeat every erasure"),
  );
});

it("follows a plain endpoint back after a minute, if the voters opt in", LONG, async () => {
  const { old, next, voters, promote } = await startFleet();
  const [a] = voters;
  const [live, ended] = [await a.login(), await a.login()];
  for (const voter of voters) await voter.start({ allowsFailback: true });
  await promote();
  await old.kill();
  for (const { endpoint } of voters) endpoint.redirect(next.port);
  await eventually(() => a.revoke(ended.sessionId));
  await old.start();
  await eventually(() => old.admin.dbsize());
  await withLeastPrivilege(old.url);

  for (const { endpoint } of voters) endpoint.redirect(old.port);

  await sleep(50_000);
  expect(await a.outcome(ended.token)).toBe("UNAVAILABLE");
  expect(await a.firstOutcome(ended.token)).toBe("REVOKED");
  expect(await a.firstOutcome(live.token)).toBe("VALID");
});
