import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import type {
  AuthorityProcess,
  Deployment,
  ProcessOptions,
} from "../../kit/deployment/deployment.js";
import type { Child } from "../../kit/process/child.js";
import type { RedisServer } from "../../kit/redis/start-redis.js";
import type { Finding } from "../../kit/scenario.js";
import { type FleetOptions, ServiceFleet } from "../../kit/services/service-fleet.js";

/** The staleness bound L of the replicas, in ms. Long enough that a busy machine keeps its leases. */
export const BOUND_MS = 10_000;

/** A scenario with a crowd, and the stage that it plays on. */
export interface Play {
  /** The name on the command line. */
  readonly name: string;
  /** The scenario, in one line. */
  readonly description: string;
  play(stage: Stage): Promise<readonly Finding[]>;
}

/** The choices of whoever runs the scenarios. */
interface StageOptions {
  /** The share of everybody, and of their load, that plays along. 1 is the full size. */
  readonly size: number;
  /** The time for which the authority is away, or has nothing to say. */
  readonly awaySeconds: number;
  /** The restarts of each replica. */
  readonly rounds: number;
}

/** The processes of one scenario: a Redis, the replicas of an authority, and services. */
export class Stage {
  readonly redis: RedisServer;
  readonly options: StageOptions;
  readonly #owner: Deployment;
  readonly #children = new Map<string, Child>();

  private constructor(owner: Deployment, redis: RedisServer, options: StageOptions) {
    this.#owner = owner;
    this.redis = redis;
    this.options = options;
  }

  static async open(owner: Deployment, options: StageOptions): Promise<Stage> {
    return new Stage(owner, await owner.startRedis(), options);
  }

  /** Returns the share of a number that plays along. */
  sized(count: number): number {
    return Math.ceil(count * this.options.size);
  }

  /** Starts a replica, also anew at a port where one has ended. */
  async startReplica(
    options: Pick<ProcessOptions, "port" | "env" | "nodeArgs"> = {},
  ): Promise<AuthorityProcess> {
    const replica = await this.#owner.startAuthorityProcess({
      ...options,
      redisUrl: this.redis.url,
      env: { COATCHECK_MAX_STALENESS: String(BOUND_MS), ...options.env },
    });
    this.#add("replica", replica.child);
    return replica;
  }

  /** Starts a process of services and waits until all of them are steady. */
  async startServices(
    replicas: readonly AuthorityProcess[],
    orders: Omit<FleetOptions, "target">,
  ): Promise<ServiceFleet> {
    const target = `ipv4:${replicas.map(({ address }) => address).join(",")}`;
    const sized: FleetOptions = {
      ...orders,
      target,
      services: this.sized(orders.services),
      validationsPerSecond: this.sized(orders.validationsPerSecond),
      loginsPerSecond: this.sized(orders.loginsPerSecond),
    };
    const child = this.startChild("services", "test/guarantee/crowd/services-process.ts", sized);
    const services = new ServiceFleet(child, sized);
    await services.untilSteady();
    return services;
  }

  /** Starts another process, with its orders as JSON. */
  startChild(name: string, entry: string, orders: object): Child {
    const child = this.#owner.startChild(entry, { args: [JSON.stringify(orders)] });
    this.#add(name, child);
    return child;
  }

  /** Writes what every process has printed into a folder. */
  save(folder: string): void {
    mkdirSync(folder, { recursive: true });
    for (const [name, { stdout, stderr }] of this.#children) {
      writeFileSync(join(folder, `${name}.out`), stdout);
      writeFileSync(join(folder, `${name}.err`), stderr);
    }
  }

  #add(name: string, child: Child): void {
    this.#children.set(`${String(this.#children.size + 1)}-${name}`, child);
  }
}
