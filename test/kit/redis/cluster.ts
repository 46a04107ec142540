import { freePort } from "../process/free-port.ts";
import { eventually } from "../time/eventually.ts";
import {
  closeOnFailure,
  type RedisConfig,
  RedisServer,
  type RedisServerOptions,
  type RedisTopology,
} from "./redis-server.ts";

const SLOT_COUNT = 16_384;
const PRIMARIES = 3;

export interface ClusterOptions extends Pick<RedisServerOptions, "config" | "login"> {
  /** The primaries share the slots equally, in order. @default 3 */
  readonly primaries?: number;
  /** The number of replicas of the first primary. @default 0 */
  readonly replicas?: number;
}

/** A Redis Cluster. `servers` lists the primaries first. */
export class RedisCluster implements RedisTopology {
  readonly servers: [RedisServer, ...RedisServer[]];
  readonly #options: ClusterOptions;

  private constructor(first: RedisServer, options: ClusterOptions) {
    this.servers = [first];
    this.#options = options;
  }

  static async create(options: ClusterOptions): Promise<RedisCluster> {
    const { primaries = PRIMARIES, replicas = 0 } = options;
    // A node learns its own address only from another node.
    const address = primaries === 1 ? { "cluster-announce-ip": "127.0.0.1" } : {};
    const cluster = new RedisCluster(await startNode(options, address, []), options);
    return await closeOnFailure(cluster, async () => {
      const { servers } = cluster;
      while (servers.length < primaries) servers.push(await startNode(options, {}, servers));
      for (const [index, { admin }] of servers.entries()) {
        const [first = 0, next = 0] = [index, index + 1].map((n) => (n * SLOT_COUNT) / primaries);
        await admin.cluster("ADDSLOTSRANGE", Math.round(first), Math.round(next) - 1);
      }
      await cluster.#untilConverged();
      for (let count = 0; count < replicas; count += 1) await cluster.addReplica();
    });
  }

  get url(): string {
    return `redis+cluster://127.0.0.1:${this.servers[0].port}`;
  }

  /** Starts a replica of the first primary, with `config` over the cluster's, and waits for it. */
  async addReplica(config: RedisConfig = {}): Promise<RedisServer> {
    const [primary] = this.servers;
    const replica = await startNode(this.#options, config, this.servers);
    this.servers.push(replica);
    const id = await primary.admin.cluster("MYID");
    await eventually(() => replica.admin.cluster("REPLICATE", id));
    await replica.untilReplicaOf(primary);
    await this.#untilConverged();
    return replica;
  }

  async close(): Promise<void> {
    await Promise.all(this.servers.map((server) => server.close()));
  }

  /** Waits until every node knows all slots and replicas, because a client may ask any of them. */
  async #untilConverged(): Promise<void> {
    const replicas = this.servers.length - (this.#options.primaries ?? PRIMARIES);
    for (const { admin } of this.servers) {
      await eventually(async () => {
        const info = await admin.cluster("INFO");
        const known = String(await admin.cluster("NODES")).match(/[ ,]slave /g) ?? [];
        const isUp = /cluster_state:ok\s+cluster_slots_assigned:16384/.test(info);
        return isUp && known.length === replicas;
      });
    }
  }
}

/** Starts a node without slots, and introduces it to `others`. */
async function startNode(
  options: ClusterOptions,
  overrides: RedisConfig,
  others: readonly RedisServer[],
): Promise<RedisServer> {
  const busPort = String(await freePort());
  const config = { ...options.config, ...overrides };
  const node = await RedisServer.create({
    ...options,
    config: { ...config, "cluster-enabled": "yes", "cluster-port": busPort },
  });
  if (others.length < (options.primaries ?? PRIMARIES)) {
    await node.admin.cluster("SET-CONFIG-EPOCH", others.length + 1);
  }
  for (const { admin } of others) {
    await admin.call("CLUSTER", "MEET", "127.0.0.1", node.announcedPort, busPort);
  }
  return node;
}
