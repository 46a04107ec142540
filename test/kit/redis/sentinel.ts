import { eventually } from "../time/eventually.ts";
import {
  closeOnFailure,
  type RedisConfig,
  RedisServer,
  type RedisTopology,
} from "./redis-server.ts";

/**
 * Shorter Sentinel periods, in ms; the defaults are up to 10 s. A Sentinel that misses a promotion
 * for four publish periods reverts it. One that stalls for longer than the trigger enters TILT mode,
 * which a busy machine must not cause.
 */
const PERIODS = {
  "info-period": 300,
  "publish-period": 500,
  "ask-period": 100,
  "tilt-trigger": 60_000,
};

const NAME = "main";

export interface SentinelOptions {
  /** The directives of the primary and the replicas. */
  readonly config?: RedisConfig;
  /** TLS directives for every process. */
  readonly tls?: RedisConfig;
  /** @default 0 */
  readonly replicas?: number;
  /** The `down-after-milliseconds` of each Sentinel. The quorum is 1. @default one, with 30 s */
  readonly downAfterMs?: readonly number[];
}

/** A primary named "main", its replicas and its Sentinels. */
export class SentinelRedis implements RedisTopology {
  readonly servers: [RedisServer, ...RedisServer[]];
  readonly #sentinels: RedisServer[] = [];
  readonly #scheme: string;

  private constructor(primary: RedisServer, scheme: string) {
    this.servers = [primary];
    this.#scheme = scheme;
  }

  /** Resolves once the Sentinels know each other and could promote any replica. */
  static async create(options: SentinelOptions): Promise<SentinelRedis> {
    const { tls, replicas = 0, downAfterMs = [30_000] } = options;
    const config = { ...tls, ...options.config };
    const primary = await RedisServer.create({ config });
    const redis = new SentinelRedis(primary, tls ? "rediss" : "redis");
    return await closeOnFailure(redis, async () => {
      while (redis.servers.length <= replicas) {
        redis.servers.push(await RedisServer.create({ config, replicaOf: primary }));
      }
      for (const ms of downAfterMs) await redis.addSentinel(tls, ms);
      for (const { admin } of redis.#sentinels) {
        await eventually(async () => {
          const known = JSON.stringify(await admin.call("SENTINEL", "REPLICAS", NAME));
          const others = (await admin.call("SENTINEL", "SENTINELS", NAME)) as unknown[];
          const online = known.match(/"master-link-status","ok"/g) ?? [];
          return others.length === downAfterMs.length - 1 && online.length === replicas;
        });
      }
    });
  }

  /** Lists every Sentinel. */
  get url(): string {
    const hosts = this.#sentinels.map(({ announcedPort }) => `127.0.0.1:${announcedPort}`);
    return `${this.#scheme}+sentinel://${hosts.join(",")}/${NAME}`;
  }

  async addSentinel(config: RedisConfig = {}, downAfterMs = 30_000): Promise<void> {
    const sentinelConf = [
      `sentinel monitor ${NAME} 127.0.0.1 ${this.servers[0].announcedPort} 1`,
      `sentinel down-after-milliseconds ${NAME} ${downAfterMs}`,
      `sentinel failover-timeout ${NAME} 5000`,
    ];
    const sentinel = await RedisServer.create({ config, sentinelConf });
    this.#sentinels.push(sentinel);
    await sentinel.admin.call("SENTINEL", "DEBUG", ...Object.entries(PERIODS).flat());
  }

  /** Returns the server that the first Sentinel reports as the primary. */
  async primary(): Promise<RedisServer> {
    const [, port] = (await this.#call("GET-MASTER-ADDR-BY-NAME")) as string[];
    const server = this.servers.find(({ announcedPort }) => announcedPort === Number(port));
    if (server === undefined) throw new Error(`Cannot find the primary at port ${String(port)}`);
    return server;
  }

  /** Forces a failover of a healthy primary, and waits until the Sentinel reports another. */
  async failOver(): Promise<void> {
    const old = await this.primary();
    await eventually(async () => {
      // Sentinel rejects the command during a failover, and does not retry one that failed.
      await this.#call("FAILOVER").catch(() => undefined);
      return (await this.primary()) !== old;
    });
  }

  /**
   * Freezes the replicas of `primary` once they have every write so far. Returns a function to
   * resume them.
   */
  async isolate(primary: RedisServer): Promise<() => void> {
    const replicas = this.servers.filter((server) => server !== primary);
    for (const replica of replicas) await replica.untilReplicaOf(primary);
    for (const replica of replicas) replica.pause();
    // Otherwise a resumed replica would read the writes that wait in its socket.
    await primary.admin.call("CLIENT", "KILL", "TYPE", "replica");
    return () => {
      for (const replica of replicas) replica.resume();
    };
  }

  async close(): Promise<void> {
    await Promise.all([...this.#sentinels, ...this.servers].map((server) => server.close()));
  }

  async #call(subcommand: string): Promise<unknown> {
    return await this.#sentinels[0]?.admin.call("SENTINEL", subcommand, NAME);
  }
}
