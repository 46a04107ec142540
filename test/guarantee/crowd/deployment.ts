import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import type {
  AuthorityProcess,
  Deployment,
  ProcessOptions,
} from "../../kit/deployment/deployment.ts";
import type { Child } from "../../kit/process/child.ts";
import type { RedisServer } from "../../kit/redis/start-redis.ts";
import { type FleetOptions, ServiceFleet } from "../../kit/services/service-fleet.ts";
import type { Finding } from "./findings.ts";

/** The staleness bound L. It is long enough that leases do not expire on a busy machine. */
export const BOUND_MS = 10_000;

export interface Scenario {
  /** The name on the command line. */
  readonly name: string;
  readonly description: string;
  run(deployment: CrowdDeployment): Promise<readonly Finding[]>;
}

interface CrowdOptions {
  /** Scales the number of clients and their load. 1 is the full size. */
  readonly size: number;
  /** How long the authority is down, or the revocation log is idle. */
  readonly outageSeconds: number;
  /** How often each authority instance is restarted. */
  readonly rounds: number;
}

/** The processes of one scenario: Redis, authority instances and services. */
export class CrowdDeployment {
  readonly redis: RedisServer;
  readonly options: CrowdOptions;
  readonly #owner: Deployment;
  readonly #children = new Map<string, Child>();

  private constructor(owner: Deployment, redis: RedisServer, options: CrowdOptions) {
    this.#owner = owner;
    this.redis = redis;
    this.options = options;
  }

  static async open(owner: Deployment, options: CrowdOptions): Promise<CrowdDeployment> {
    return new CrowdDeployment(owner, await owner.startRedis(), options);
  }

  scaled(count: number): number {
    return Math.ceil(count * this.options.size);
  }

  async startInstance(
    options: Pick<ProcessOptions, "port" | "env" | "nodeArgs"> = {},
  ): Promise<AuthorityProcess> {
    const instance = await this.#owner.startAuthorityProcess({
      ...options,
      redisUrl: this.redis.url,
      env: { COATCHECK_MAX_STALENESS: String(BOUND_MS), ...options.env },
    });
    this.#add("authority", instance.child);
    return instance;
  }

  async startServices(
    instances: readonly AuthorityProcess[],
    options: Omit<FleetOptions, "target">,
  ): Promise<ServiceFleet> {
    const target = `ipv4:${instances.map(({ address }) => address).join(",")}`;
    const scaled: FleetOptions = {
      ...options,
      target,
      services: this.scaled(options.services),
      validationsPerSecond: this.scaled(options.validationsPerSecond),
      loginsPerSecond: this.scaled(options.loginsPerSecond),
    };
    const child = this.startChild("services", "test/guarantee/crowd/services-process.ts", scaled);
    const services = new ServiceFleet(child, scaled);
    await services.untilSteady();
    return services;
  }

  startChild(name: string, entry: string, options: object): Child {
    const child = this.#owner.startChild(entry, { args: [JSON.stringify(options)] });
    this.#add(name, child);
    return child;
  }

  writeLogs(folder: string): void {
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
