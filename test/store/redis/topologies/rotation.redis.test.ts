// What follows a replaced password file: a cluster failover, or the expiry of a token (S-49).

import { createPlainClient } from "#server/store/redis/connection/create-client.ts";
import { parseRedisUrl } from "#server/store/redis/connection/redis-url.ts";
import { beforeEach, describe, expect, it, onTestFinished } from "vitest";

import { deployment } from "../../../kit/deployment/vitest.ts";
import { connectionsTo, startStore, untilServing } from "../../../kit/redis/clients.ts";
import { passwordOf, type SampleNode, SampleRedis } from "../../../kit/redis/samples.ts";
import { eventually } from "../../../kit/time/eventually.ts";

const FIRST = passwordOf("coatcheck");

let redis: SampleRedis;

beforeEach(() => {
  redis = deployment.use(new SampleRedis());
});

async function changeUser(nodes: readonly SampleNode[], rule: string): Promise<void> {
  for (const { admin } of nodes) await admin.call("ACL", "SETUSER", "coatcheck", rule);
}

async function startOn(scheme: string, { port }: SampleNode) {
  const passwordPath = redis.write("password", FIRST);
  const { store } = await startStore({
    url: `${scheme}://coatcheck:@127.0.0.1:${port}`,
    passwordPath,
  });
  // The first wait opens the fourth connection.
  await store.replicate(await untilServing(store), 10_000);
  return store;
}

describe("a cluster", () => {
  it("serves every partition and confirms replication after a rotation and a failover", async () => {
    const nodes = await redis.startCluster({ primaries: 3, replicas: 1 });
    const store = await startOn("redis+cluster", nodes[0]);
    await changeUser(nodes, ">second");
    redis.write("password", "second");
    await changeUser(nodes, `<${FIRST}`);

    await nodes.at(-1)?.admin.call("CLUSTER", "FAILOVER");
    await eventually(async () => (await nodes[0].admin.info()).includes("link_status:up"));

    const heads = await untilServing(store);
    await eventually(async () => (await store.replicate(heads.slice(0, 1), 1_000)) !== "pending");
    for (const { admin } of nodes) {
      expect(JSON.stringify(await admin.call("ACL", "LOG"))).not.toContain('"auth"');
    }
  });

  it("delivers Pub/Sub messages after the subscriber's node has stopped", async () => {
    const nodes = await redis.startCluster({ primaries: 2 });
    const target = parseRedisUrl(`redis+cluster://coatcheck:${FIRST}@127.0.0.1:${nodes[0].port}`);
    const client = createPlainClient(target, { name: "nudges", commandTimeoutMs: 5_000 });
    onTestFinished(() => {
      client.disconnect();
    });
    const received = new Set<string>();
    client.on("message", (_: string, message: string) => received.add(message));
    await client.connect();
    await client.subscribe("cc:nudge");

    for (const { admin, server } of nodes) {
      if ((await connectionsTo(admin)).some((line) => line.includes(" sub=1 "))) {
        admin.disconnect();
        await server.kill();
        break;
      }
    }

    const survivors = nodes.filter(({ server }) => !server.hasEnded);
    expect(survivors).toHaveLength(1);
    await eventually(async () => {
      await survivors[0]?.admin.publish("cc:nudge", "7");
      return received.has("7");
    });
  });
});

describe.each(["redis", "redis+cluster"])("an open %s connection", (scheme) => {
  async function start() {
    const [node] =
      scheme === "redis" ? [await redis.startNode()] : await redis.startCluster({ primaries: 1 });
    return { node, store: await startOn(scheme, node) };
  }

  /** Waits until the four connections have sent AUTH, and returns how many Redis refused. */
  async function untilRenewed({ admin }: SampleNode): Promise<number> {
    return await eventually(async () => {
      const stats = await admin.info("commandstats");
      const [, failed] = /cmdstat_auth:calls=4,.*failed_calls=(\d+)/.exec(stats) ?? [];
      return failed !== undefined && Number(failed);
    });
  }

  it.each([
    ["logs in again with a renewed token", ">renewed", 0],
    ["keeps its login if Redis refuses the new token", ">another", 4],
  ])("%s", async (_, rule, refusals) => {
    const { node, store } = await start();
    const { disconnects: breaks } = store.health();
    await node.admin.config("RESETSTAT");

    await changeUser([node], rule);
    redis.write("password", "renewed");

    expect(await untilRenewed(node)).toBe(refusals);
    await untilServing(store);
    expect(store.health().disconnects).toBe(breaks);
  });
});
