import { setTimeout as sleep } from "node:timers/promises";

import { Redis } from "ioredis";

import { SEED } from "../random/seed.js";
import { seededRandom } from "../random/seeded-random.js";
import { eventually } from "../time/eventually.js";
import { startRedisEndpoint } from "./endpoint.js";
import { type RedisServer, startRedisServer } from "./start-redis.js";

const random = seededRandom(SEED);

/** A Redis and a connection of the operator's to it. */
interface Node {
  readonly server: RedisServer;
  readonly admin: Redis;
}

interface RedisTrioOptions {
  /** Directives over the defaults. */
  readonly config?: Readonly<Record<string, string>>;
  readonly envs?: readonly Readonly<Record<string, string>>[];
}

/** A Redis primary with two replicas, behind a name that leads to the primary. */
export class ReplicatedRedis {
  readonly #endpoint: Awaited<ReturnType<typeof startRedisEndpoint>>;
  #primary: Node;
  #replicas: readonly Node[];

  private constructor(
    endpoint: Awaited<ReturnType<typeof startRedisEndpoint>>,
    [primary, ...replicas]: readonly [Node, ...Node[]],
  ) {
    this.#endpoint = endpoint;
    this.#primary = primary;
    this.#replicas = replicas;
  }

  /** Starts three that know nothing of each other yet. Each may have an environment of its own. */
  static async start({ config = {}, envs = [] }: RedisTrioOptions = {}): Promise<ReplicatedRedis> {
    const endpoint = await startRedisEndpoint();
    return new ReplicatedRedis(endpoint, [
      await startNode(config, envs[0]),
      await startNode(config, envs[1]),
      await startNode(config, envs[2]),
    ]);
  }

  /** The name that leads to the primary. */
  get url(): string {
    return this.#endpoint.url;
  }

  /** The operator's connection to the primary. */
  get admin(): Redis {
    return this.#primary.admin;
  }

  get primary(): RedisServer {
    return this.#primary.server;
  }

  get replicas(): readonly RedisServer[] {
    return this.#replicas.map(({ server }) => server);
  }

  /** Empties the primary, and resolves once both replicas follow it. */
  async reset(): Promise<void> {
    const { admin, server } = this.#primary;
    await Promise.all(this.#replicas.map((replica) => follow(replica, server)));
    await eventually(async () => {
      const online = (await admin.info("replication")).match(/state=online/g) ?? [];
      return online.length === this.#replicas.length;
    });
    await eventually(async () => await admin.flushall());
    this.#endpoint.turnTo(server);
  }

  /**
   * Kills the primary and promotes any of the replicas. Each of them, as chance has it, stands still
   * while `lag` runs, and does not read then what it is sent. The name still leads to the dead one.
   */
  async failOver(lag: () => Promise<void>): Promise<void> {
    const late = this.#replicas.filter(() => random() < 0.75);
    for (const { server } of late) server.pause();
    await lag();
    await this.#primary.server.kill();
    const [promoted, other] = random() < 0.5 ? this.#replicas : this.#replicas.toReversed();
    if (promoted === undefined || other === undefined) throw new Error("There are two replicas");
    // It waits in the socket of one that stands still, which then reads it among the first.
    const promotion = promoted.admin.replicaof("NO", "ONE");
    await sleep(1);
    for (const { server } of late) server.resume();
    await promotion;
    await this.#succeed(promoted, other);
  }

  /**
   * Kills the primary and promotes a replica that lacks all that was written while `lag` ran. The
   * other one stands still meanwhile, so that nobody has it.
   */
  async failOverLosingWrites(lag: () => Promise<void>): Promise<void> {
    const [promoted, other] = this.#replicas;
    if (promoted === undefined || other === undefined) throw new Error("There are two replicas");
    other.server.pause();
    await promoted.admin.replicaof("NO", "ONE");
    await lag();
    await this.#primary.server.kill();
    other.server.resume();
    await this.#succeed(promoted, other);
  }

  /** Promotes a replica while the primary lives on, as when that one was cut off. */
  async promoteReplica(): Promise<void> {
    const [promoted, other] = this.#replicas;
    if (promoted === undefined || other === undefined) throw new Error("There are two replicas");
    await promoted.admin.replicaof("NO", "ONE");
    await this.#succeed(promoted, other);
  }

  /** Has the one that was replaced last follow the primary. */
  async demoteOldPrimary(): Promise<void> {
    const last = this.#replicas.at(-1);
    if (last !== undefined) await follow(last, this.#primary.server);
  }

  /** Has the name lead to the promoted one. */
  redirectEndpoint(): void {
    this.#endpoint.turnTo(this.#primary.server);
  }

  /** Starts the one that was killed last, as a replica. */
  async restartOldPrimary(): Promise<void> {
    await this.#replicas.at(-1)?.server.start();
    await this.demoteOldPrimary();
  }

  async #succeed(promoted: Node, other: Node): Promise<void> {
    await follow(other, promoted.server);
    this.#replicas = [other, this.#primary];
    this.#primary = promoted;
  }

  async close(): Promise<void> {
    await this.#endpoint.close();
    for (const { server, admin } of [this.#primary, ...this.#replicas]) {
      admin.disconnect();
      await server.close();
    }
  }
}

async function startNode(
  config: Readonly<Record<string, string>>,
  env: Readonly<Record<string, string>> = {},
): Promise<Node> {
  const server = await startRedisServer({
    config: { "repl-diskless-sync-delay": "0", ...config },
    env,
  });
  const admin = new Redis(server.url, { retryStrategy: () => 20, maxRetriesPerRequest: null });
  admin.on("error", () => undefined);
  return { server, admin };
}

async function follow({ admin }: Node, { port }: RedisServer): Promise<void> {
  await admin.replicaof("127.0.0.1", port);
}
