// Voters whose Sentinels are down, or are reset by a Redis operator program.

import { setTimeout as sleep } from "node:timers/promises";

import { expect, it } from "vitest";

import { validationOutcome } from "../../../kit/clients/sdk.ts";
import { deployment } from "../../../kit/deployment/vitest.ts";
import { tlsConfig } from "../../../kit/redis/samples.ts";
import type { RedisServer } from "../../../kit/redis/start-redis.ts";
import { eventually } from "../../../kit/time/eventually.ts";
import { Member } from "../votes/fleet.ts";
import { startInstance, type Variables, voting } from "./voter-processes.ts";

const DURABLE = { appendonly: "yes", appendfsync: "no" };
const LONG = { timeout: 240_000 };

/** Longer than a reconnect takes. */
const RECONNECT_MS = 3_000;

async function startSentinels(primary: RedisServer): Promise<readonly RedisServer[]> {
  const sentinelConf = [`sentinel monitor main 127.0.0.1 ${primary.port} 2`];
  return await Promise.all([0, 1, 2].map(() => deployment.startRedis({ sentinelConf })));
}

function urlOf(sentinels: readonly RedisServer[], scheme = "redis"): string {
  const hosts = sentinels.map(({ announcedPort }) => `127.0.0.1:${announcedPort}`);
  return `${scheme}+sentinel://${hosts.join()}/main`;
}

async function startVoters(url: string, variables: Variables = {}) {
  function start(name: number) {
    return startInstance(url, { ...voting(name), ...variables });
  }
  const voters = await Promise.all([start(0), start(1), start(2)]);
  for (const voter of voters) await voter.untilServing();
  return voters;
}

async function resetConnections({ admin }: RedisServer): Promise<void> {
  for (const type of ["normal", "pubsub"]) await admin.call("CLIENT", "KILL", "TYPE", type);
}

async function onAll(servers: readonly RedisServer[], ...words: [string, ...(string | number)[]]) {
  const [command, ...args] = words;
  for (const { admin } of servers) await admin.call(command, ...args);
}

it("only instances that require votes redial without Sentinels (P-137)", LONG, async () => {
  const old = await deployment.startRedis();
  const next = await deployment.startRedis({ replicaOf: old });
  const sentinels = await startSentinels(old);
  const voters = await startVoters(urlOf(sentinels));
  const other = await startInstance(urlOf(sentinels), {});
  await other.untilServing();
  const { token } = await deployment.sdk(voters[0]).create({ subject: "ada" });
  await next.untilReplicaOf(old);
  await Promise.all(sentinels.map((each) => each.kill()));
  await sleep(RECONNECT_MS);

  await resetConnections(old);

  for (const voter of voters) await voter.untilServing();
  expect(voters[0].log()).toMatch(/keeps using the last one .*\(NO_SENTINEL\)/);
  await sleep(RECONNECT_MS);
  expect(await validationOutcome(deployment.sdk(other), token.reveal())).toBe("unavailable");
  expect(other.log()).toContain("none of the Sentinels in the Redis URL can be reached");

  // The last primary is replaced, loses a logout, and becomes a replica.
  await next.admin.replicaof("NO", "ONE");
  await deployment.sdk(voters[0]).revoke({ token });
  await old.admin.replicaof("127.0.0.1", next.port);
  await eventually(() => voters[1].log().includes("READONLY"));
  expect(await validationOutcome(deployment.sdk(voters[1]), token.reveal())).toBe("unavailable");

  await Promise.all(sentinels.map((each) => each.start()));
  await onAll(sentinels, "SENTINEL", "REMOVE", "main");
  await onAll(sentinels, "SENTINEL", "MONITOR", "main", "127.0.0.1", next.port, 2);

  for (const instance of [...voters, other]) {
    await instance.untilServing();
    expect(await validationOutcome(deployment.sdk(instance), token.reveal())).toBe("revoked");
  }
});

it.each<[string, string, (sentinel: RedisServer) => unknown]>([
  ["hangs", "NO_SENTINEL", (sentinel) => process.kill(sentinel.pid, "SIGSTOP")],
  ["forgets the primary", "NO_PRIMARY", ({ admin }) => admin.call("SENTINEL", "REMOVE", "main")],
])("all connections redial a host name with TLS if the Sentinel %s", async (_, reason, fail) => {
  const ca = deployment.certificateAuthority();
  function tlsFor(names: string) {
    return { ...tlsConfig(ca, names), "tls-auth-clients": "no" };
  }
  const primary = await deployment.startRedis({ config: tlsFor("DNS:localhost") });
  const sentinel = await deployment.startRedis({
    config: tlsFor("IP:127.0.0.1"),
    sentinelConf: [
      "sentinel resolve-hostnames yes",
      "sentinel announce-hostnames yes",
      `sentinel monitor main localhost ${primary.announcedPort} 1`,
    ],
  });
  const url = urlOf([sentinel], "rediss");
  const [a, b] = [new Member({ url, voter: 0 }), new Member({ url, voter: 1 })];
  const options = { credentials: () => ({ tlsAuthority: ca.cert }) };
  await Promise.all([a.start(options), b.start(options)]);
  const sessions = deployment.sdk(a.instance);
  await sessions.revoke({ sessionId: (await a.login()).sessionId }, { propagation: "replicated" });
  const { token } = await a.login();
  async function connections(): Promise<string> {
    const list = String(await primary.admin.client("LIST"));
    return [...list.matchAll(/name=coatcheck-(\w+).* sub=(\d)/g)]
      .map(([, name, channels]) => `${name} ${channels}`)
      .sort()
      .join();
  }
  const before = await connections();
  expect(before).toMatch(/calls 0.*nudges 1,nudges 1.*revocations 0.*waits 0/);
  await fail(sentinel);
  for (const member of [a, b]) await member.untilLogged(`Check the Sentinels (${reason})`);

  await resetConnections(primary);

  await eventually(async () => (await connections()) === before);
  expect(await b.firstOutcome(token)).toBe("VALID");
});

it("an operator program's failback needs COATCHECK_ALLOW_FAILBACK (P-145)", LONG, async () => {
  const old = await deployment.startRedis({ config: DURABLE });
  const next = await deployment.startRedis({ replicaOf: old });
  const sentinels = await startSentinels(old);
  const url = urlOf(sentinels);
  const voters = await startVoters(url, { COATCHECK_ALLOW_FAILBACK: "1" });
  // A second deployment on the same Redis lacks the variable.
  const [strict, ...others] = [0, 1, 2].map((voter) => new Member({ url, voter })) as [Member];
  await Promise.all([strict, ...others].map((member) => member.start({ namespace: "strict:" })));
  const strictLogin = await strict.login();
  const sessions = deployment.sdk(voters[0]);
  const [live, ended] = [
    await sessions.create({ subject: "ada" }),
    await sessions.create({ subject: "bob" }),
  ];
  await old.admin.set("marker", "replicated");
  await old.admin.wait(1, 0);
  await old.kill();
  const [first] = sentinels as [RedisServer];
  await first.admin.call("SENTINEL", "SET", "main", "down-after-milliseconds", 2_000, "quorum", 1);
  await eventually(() => sessions.revoke({ token: ended.token }), { intervalMs: 250 });
  for (const voter of voters) await voter.untilServing();
  await strict.revoke((await strict.login()).sessionId);

  await onAll(sentinels, "SENTINEL", "REMOVE", "main");
  await old.start();
  await next.admin.replicaof("127.0.0.1", old.port);
  await onAll(sentinels, "SENTINEL", "MONITOR", "main", "127.0.0.1", old.port, 2);

  const caller = deployment.sdk(voters[1]);
  const outcome = await eventually(
    async () => {
      const outcome = await validationOutcome(caller, ended.token.reveal());
      return outcome !== "unavailable" && outcome;
    },
    { timeoutMs: 90_000, intervalMs: 1_000 },
  );
  expect(outcome).toBe("revoked");
  for (const voter of voters) await voter.untilServing();
  expect(await validationOutcome(deployment.sdk(voters[2]), live.token.reveal())).toBe("valid");
  await sleep(RECONNECT_MS);
  expect(await strict.outcome(strictLogin.token)).toBe("UNAVAILABLE");
  const advice = strict.log.entries.filter(({ message }) =>
    /operator program.*COATCHECK_ALLOW_FAILBACK=1/.test(message),
  );
  expect(new Set(advice.map(({ level }) => level))).toEqual(new Set(["warn", "error"]));
});
