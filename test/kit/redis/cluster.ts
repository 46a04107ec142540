import { Redis } from "ioredis";

import { freePort } from "../process/free-port.js";
import { eventually } from "../time/eventually.js";
import { type RedisServer, startRedisServer, untilFollowing } from "./start-redis.js";

const RANGES = [
  [0, 5_460],
  [5_461, 10_922],
  [10_923, 16_383],
] as const;

/** Three primaries that share the slots, each with a connection to look at it. */
export interface RedisCluster {
  readonly servers: readonly RedisServer[];
  readonly admins: readonly Redis[];
  /** `redis+cluster://…` of the first node. */
  readonly url: string;
  /** Starts a replica of the first node, waits until it has its data, and returns a connection to it. */
  addReplica(config?: Readonly<Record<string, string>>): Promise<Redis>;
  stop(): Promise<void>;
}

/** Starts a cluster of three and waits until each knows the others. */
export async function startRedisCluster(
  config: Readonly<Record<string, string>> = {},
): Promise<RedisCluster> {
  const servers: RedisServer[] = [];
  const admins: Redis[] = [];
  const busPorts: number[] = [];
  async function startNode(settings: Readonly<Record<string, string>>): Promise<Redis> {
    const busPort = await freePort();
    const server = await startRedisServer({
      config: { ...settings, "cluster-enabled": "yes", "cluster-port": String(busPort) },
    });
    const admin = new Redis(server.url);
    servers.push(server);
    admins.push(admin);
    busPorts.push(busPort);
    return admin;
  }
  for (const [first, last] of RANGES) {
    const admin = await startNode(config);
    await admin.cluster("ADDSLOTSRANGE", first, last);
    await admin.cluster("SET-CONFIG-EPOCH", servers.length);
  }
  for (const [index, { port }] of servers.entries()) {
    await admins[0]?.call("CLUSTER", "MEET", "127.0.0.1", port, busPorts[index] ?? 0);
  }
  await eventually(async () => {
    const infos = await Promise.all(admins.map(async (admin) => await admin.cluster("INFO")));
    return infos.every(
      (info) => info.includes("cluster_state:ok") && info.includes("cluster_known_nodes:3"),
    );
  });
  return {
    servers,
    admins,
    url: `redis+cluster://127.0.0.1:${servers[0]?.port ?? 0}`,
    addReplica: async (settings = {}) => {
      const primary = String(await admins[0]?.call("CLUSTER", "MYID"));
      const replica = await startNode(settings);
      const [port = 0, busPort = 0] = [servers.at(-1)?.port, busPorts.at(-1)];
      await admins[0]?.call("CLUSTER", "MEET", "127.0.0.1", port, busPort);
      await eventually(async () => await replica.cluster("REPLICATE", primary));
      await untilFollowing(replica);
      // Every node has to know it, or the next one that is asked for the slots leaves it out.
      await eventually(async () => {
        const infos = await Promise.all(admins.map(async (admin) => await admin.cluster("INFO")));
        return infos.every((info) => info.includes(`cluster_known_nodes:${admins.length}`));
      });
      return replica;
    },
    stop: async () => {
      for (const admin of admins) admin.disconnect();
      for (const server of servers) await server.close();
    },
  };
}
