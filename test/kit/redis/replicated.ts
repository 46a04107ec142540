import { setTimeout as sleep } from "node:timers/promises";

import type { Redis } from "ioredis";

import { startTcpProxy, type TcpProxy } from "../network/tcp-proxy.ts";
import { SEED } from "../random/seed.ts";
import { seededRandom } from "../random/seeded-random.ts";
import { eventually } from "../time/eventually.ts";
import {
  closeOnFailure,
  type RedisConfig,
  RedisServer,
  type RedisTopology,
} from "./redis-server.ts";

const random = seededRandom(SEED);

export interface ReplicatedOptions {
  readonly config?: RedisConfig;
  /** The environment of each of the three servers. */
  readonly envs?: readonly Readonly<Record<string, string>>[];
}

/** A primary and two replicas behind one endpoint, as at a managed service. The caller fails over. */
export class ReplicatedRedis implements RedisTopology {
  readonly #endpoint: TcpProxy;
  /** The primary comes first, and the most recently replaced primary last. */
  #servers: readonly [RedisServer, RedisServer, RedisServer];

  private constructor(endpoint: TcpProxy, servers: ReplicatedRedis["servers"]) {
    this.#endpoint = endpoint;
    this.#servers = servers;
  }

  static async start({ config = {}, envs = [] }: ReplicatedOptions = {}): Promise<ReplicatedRedis> {
    const servers = [
      await RedisServer.create({ config, env: envs[0] ?? {} }),
      await RedisServer.create({ config, env: envs[1] ?? {} }),
      await RedisServer.create({ config, env: envs[2] ?? {} }),
    ] as const;
    const endpoint = await startTcpProxy({ targetPort: servers[0].port });
    const redis = new ReplicatedRedis(endpoint, servers);
    return await closeOnFailure(redis, () => redis.reset());
  }

  get url(): string {
    return this.#endpoint.redisUrl;
  }

  get servers(): readonly [RedisServer, RedisServer, RedisServer] {
    return this.#servers;
  }

  get primary(): RedisServer {
    return this.#servers[0];
  }

  get replicas(): readonly RedisServer[] {
    return this.#servers.slice(1);
  }

  /** The connection to the current primary. */
  get admin(): Redis {
    return this.primary.admin;
  }

  /** Waits until both replicas are online, deletes all data, and redirects the endpoint. */
  async reset(): Promise<void> {
    await Promise.all(this.replicas.map((replica) => this.#attach(replica)));
    for (const replica of this.replicas) await replica.untilReplicaOf(this.primary);
    await eventually(() => this.admin.flushall());
    this.redirectEndpoint();
  }

  /**
   * Kills the primary and promotes a random replica. Each replica is likely to be frozen while `lag`
   * runs, so it may lack those writes. The endpoint still points to the dead primary.
   */
  async failOver(lag: () => Promise<void>): Promise<void> {
    const lagging = this.replicas.filter(() => random() < 0.75);
    for (const replica of lagging) replica.pause();
    await lag();
    await this.primary.kill();
    const promoted = this.#servers[random() < 0.5 ? 1 : 2];
    // The command waits in a frozen replica's socket, so it runs before most pending writes.
    const promotion = promoted.admin.replicaof("NO", "ONE");
    await sleep(1);
    for (const replica of lagging) replica.resume();
    await promotion;
    await this.#switchTo(promoted);
  }

  /** Kills the primary and promotes a replica. Both replicas lack everything that `lag` wrote. */
  async failOverLosingWrites(lag: () => Promise<void>): Promise<void> {
    const [primary, promoted, other] = this.#servers;
    other.pause();
    await promoted.admin.replicaof("NO", "ONE");
    await lag();
    await primary.kill();
    other.resume();
    await this.#switchTo(promoted);
  }

  /** Promotes a replica while the primary keeps running, as in a network partition. */
  async promoteReplica(): Promise<void> {
    await this.#servers[1].admin.replicaof("NO", "ONE");
    await this.#switchTo(this.#servers[1]);
  }

  /** Makes the most recently replaced primary a replica. */
  async demoteOldPrimary(): Promise<void> {
    await this.#attach(this.#servers[2]);
  }

  /** Starts the most recently killed primary, as a replica. */
  async restartOldPrimary(): Promise<void> {
    await this.#servers[2].start();
    await this.demoteOldPrimary();
  }

  /** Points the endpoint to the current primary, and resets its connections. */
  redirectEndpoint(): void {
    this.#endpoint.redirect(this.primary.port);
  }

  async close(): Promise<void> {
    await Promise.all([this.#endpoint, ...this.#servers].map((each) => each.close()));
  }

  async #switchTo(promoted: RedisServer): Promise<void> {
    const [old, first, second] = this.#servers;
    const other = promoted === first ? second : first;
    await other.admin.replicaof("127.0.0.1", promoted.port);
    this.#servers = [promoted, other, old];
  }

  async #attach({ admin }: RedisServer): Promise<void> {
    await admin.replicaof("127.0.0.1", this.primary.port);
  }
}
