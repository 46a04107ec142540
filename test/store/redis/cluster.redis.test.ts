// Runs the store on a Redis Cluster, to show that every script accesses only one hash slot.

import { systemClock } from "#server/base/clock.ts";
import { PARTITION_COUNT } from "#server/session/partition.ts";
import { mintSessionId } from "#server/session/token.ts";
import { inspectRedis } from "#server/store/redis/doctor/inspect-redis.ts";
import { createRedisStore } from "#server/store/redis/redis-store.ts";
import type { Store } from "#server/store/store.ts";
import { beforeAll, describe, expect, it } from "vitest";

import { TestValidationStream } from "../../kit/clients/validation-stream.ts";
import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { ACL_RULES, CLUSTER_ACL_RULES } from "../../kit/redis/acl.ts";
import { storeOptions } from "../../kit/redis/harness.ts";
import { type RedisCluster, withLogin } from "../../kit/redis/start-redis.ts";
import { CollectedLog } from "../../kit/telemetry/collected-log.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { cause, freshDigest, request, subjectOf, TENANT, World } from "../contract/world.ts";
import { createStore, harnessOf } from "./fixtures.ts";

describe("the store on a Redis Cluster of three nodes", () => {
  const suite = suiteDeployment();
  let cluster: RedisCluster;
  let store: Store;
  const log = new CollectedLog();

  beforeAll(async () => {
    cluster = await suite.startRedis({ topology: "cluster" });
    // The store's Redis user has only the permissions that the manual lists (S-33).
    const rules = ["on", ">pw", ...ACL_RULES, ...CLUSTER_ACL_RULES];
    for (const { admin } of cluster.servers)
      await admin.call("ACL", "SETUSER", "coatcheck", ...rules);
    const url = withLogin(cluster.url, "coatcheck:pw");
    store = suite.use(createRedisStore(storeOptions(url, { log, reapIntervalMs: 0 })));
    await store.start();
  });

  it("fails calls to a frozen node immediately after one timeout, and keeps serving other nodes", async () => {
    const impatient = createStore(cluster.url, { commandTimeoutMs: 1_000, reapIntervalMs: 0 });
    await impatient.start();
    async function read(partition: number): Promise<string> {
      return await impatient.sessions.read(mintSessionId(partition)).then(() => "none", String);
    }
    // Partitions are in slot order, so the first and the last are on different nodes.
    const [frozen, other] = [0, PARTITION_COUNT - 1];
    await eventually(async () => (await read(frozen)) === "none" && (await read(other)) === "none");

    cluster.servers[0].pause();
    const answers = [await read(frozen), await read(frozen), await read(other)];
    cluster.servers[0].resume();

    expect(answers).toEqual([
      expect.stringContaining("Redis did not reply within store_wait_max"),
      expect.stringContaining("within store_wait_max; this request was not sent"),
      "none",
    ]);
  });

  it("sends the results of a validation stream past those of a frozen node (P-120)", async () => {
    const authority = await deployment.startAuthority({ redis: { url: cluster.url } });
    const { api } = authority;
    deployment.defer(() => {
      cluster.servers[0].resume();
    });
    await eventually(() => authority.isReady);
    const frozen = await api.create({ tenantId: TENANT, subject: subjectOf(0) });
    const other = await api.create({ tenantId: TENANT, subject: subjectOf(PARTITION_COUNT - 1) });
    const stream = new TestValidationStream(api);

    cluster.servers[0].pause();
    stream.send([frozen, other].map(({ token }) => ({ tenantId: TENANT, token })));

    expect(await stream.outcomeOf(2)).toBe("VALID");
    expect(stream.results.map(({ id }) => id)).toEqual([2]);
    cluster.servers[0].resume();
    expect(await stream.outcomeOf(1)).toBe("VALID");
  });

  it("serves every partition, each from the node of its slot", async () => {
    const deploymentId = await store.deploymentId();

    for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
      const world = await World.join(harnessOf(store));
      const command = world.createCommand({
        sessionId: mintSessionId(partition),
        subject: subjectOf(partition),
        request: request(`create-${partition}`),
      });
      const created = await store.sessions.create(command);
      const repeat = await store.sessions.create(command);
      if (created.kind !== "created") expect.fail(created.kind);
      expect(repeat).toMatchObject({ repeated: true, sessionId: created.sessionId });
      expect(await world.outcome(created, { touch: true })).toBe("valid");
      expect(
        await world.validateTogether([
          world.validateCommand(created),
          world.validateCommand({
            sessionId: mintSessionId(partition),
            tokenDigest: freshDigest(),
          }),
        ]),
      ).toMatchObject([{ outcome: "valid" }, { outcome: "not-found" }]);
      const successor = await world.rotate(created, "login");
      const listed = await store.sessions.list({
        tenantId: TENANT,
        subject: subjectOf(partition),
        limit: 10,
        after: undefined,
      });
      expect(listed.records).toHaveLength(1);
      expect((await world.revoke(successor)).kind).toBe("revoked");
      expect(await world.outcome(successor)).toBe("revoked");
      expect((await store.log.pull(partition, created.revision, 10)).events).toHaveLength(2);
      expect(await store.sessions.reap(partition, 10)).toBe(0);
    }

    expect(deploymentId).toHaveLength(22);
    const sizes = await Promise.all(cluster.servers.map(({ admin }) => admin.dbsize()));
    expect(Math.min(...sizes)).toBeGreaterThan(0);
  });

  it("needs no Redis permission beyond the documented ones", async () => {
    await store.deploymentId();

    expect(log.entries.filter(({ fields }) => "denied" in fields)).toEqual([]);
  });

  it("gets doctor findings for each node, and one finding for the data as a whole", async () => {
    const findings = await inspectRedis({
      url: cluster.url,
      namespace: "cc:",
      clock: systemClock,
    });

    const evictions = findings.filter(({ check }) => check === "eviction-policy");
    expect(evictions.map(({ detail }) => detail).sort()).toEqual(
      cluster.servers.map(({ port }) => `127.0.0.1:${port}: maxmemory-policy is noeviction`).sort(),
    );
    expect(findings.filter(({ check }) => check === "schema")).toHaveLength(1);
  });

  it("receives a Pub/Sub notification of a new event from every partition, on any node", async () => {
    const notified = new Set<number>();
    const unsubscribe = store.log.onNotification((partition) => notified.add(partition));

    for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
      await eventually(async () => {
        if (notified.has(partition)) return true;
        const revoked = store.sessions.revokeScope({
          partition,
          scope: { kind: "all" },
          cause: cause(),
          request: undefined,
          eventId: `all-${partition}`,
        });
        // Discard the notification that the store emits locally when it sends the command, because
        // it does not come through Pub/Sub.
        notified.delete(partition);
        await revoked;
        return notified.has(partition);
      });
    }

    unsubscribe();
    expect(notified.size).toBe(PARTITION_COUNT);
  });
});

describe("the store on a cluster in which one node has min-replicas-to-write set", () => {
  it("serves that node's partitions only while its replica is alive, and other partitions regardless", async () => {
    const cluster = await deployment.startRedis({ topology: "cluster", replicas: 1 });
    await cluster.servers[0].admin.config("SET", "min-replicas-max-lag", "1");
    await cluster.servers[0].admin.config("SET", "min-replicas-to-write", "1");
    const store = createStore(cluster.url, { commandTimeoutMs: 2_000, reapIntervalMs: 0 });
    await store.start();
    async function read(partition: number): Promise<string> {
      return await store.sessions.read(mintSessionId(partition)).then(() => "none", String);
    }
    // Partitions are in slot order, so the first and the last are on different nodes.
    const [demanding, other] = [0, PARTITION_COUNT - 1];
    await eventually(async () => (await read(demanding)) === "none");
    // Wait until the first replication proof has expired, so that the next read needs a new one.
    const laterMs = performance.now() + 4_000;
    await eventually(() => performance.now() > laterMs);
    await eventually(async () => (await read(demanding)) === "none");

    await cluster.servers.at(-1)?.kill();
    await eventually(async () => (await read(demanding)).includes("NOREPLICAS"));

    expect(await read(other)).toBe("none");
  });
});
