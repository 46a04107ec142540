import { mkdirSync } from "node:fs";
import { join } from "node:path";

import { machineNowMs } from "#server/base/clock.ts";

import { Deployment } from "../../../kit/deployment/deployment.ts";
import type { TcpProxy } from "../../../kit/network/tcp-proxy.ts";
import { ReplicatedRedis } from "../../../kit/redis/replicated.ts";
import { WallClock } from "../../../kit/time/wall-clock.ts";
import type { Violation } from "../checks/violation.ts";
import { AuthorityInstance } from "./authority-instance.ts";
import { detectSharedConnection } from "./connection-check.ts";
import { ListenerProcess } from "./listener-process.ts";
import type { RestartableProcess } from "./restartable-process.ts";
import { ServiceProcess } from "./service-process.ts";

/** The staleness bound L. */
export const L_MS = 1_000;

/** The time after which a primary without replicas refuses everything, in ms. */
export const MAX_LAG_MS = 3_000;

const AUTHORITIES = ["authority-a", "authority-b"] as const;
const VOTERS = [...AUTHORITIES, "authority-c"] as const;
const SERVICES = ["service-a", "service-b", "service-c"] as const;

/** The settings of docs/operations/redis.md#replicas-without-voters, for a primary with two replicas. */
const REDIS_CONFIG = {
  appendonly: "yes",
  "min-replicas-to-write": "1",
  "min-replicas-max-lag": String(MAX_LAG_MS / 1_000),
};

/** Voters need no Redis replica. */
const VOTES_REDIS_CONFIG = { appendonly: "yes" };

interface SystemOptions {
  readonly seed: number;
  /** True if three instances vote on the Redis primary. */
  readonly hasVotes: boolean;
}

type SystemContext = Pick<
  SystemUnderTest,
  "owner" | "redis" | "redisClocks" | "authorities" | "services" | "listener" | "violations"
>;

/** Redis, authority instances and services as processes, with a proxy on every connection. */
export class SystemUnderTest {
  readonly owner: Deployment;
  readonly redis: ReplicatedRedis;
  readonly redisClocks: readonly WallClock[];
  readonly authorities: readonly AuthorityInstance[];
  readonly services: readonly ServiceProcess[];
  readonly listener: ListenerProcess;
  /** The violations that the proxies have seen. */
  readonly violations: readonly Violation[];

  private constructor(context: SystemContext) {
    this.redis = context.redis;
    this.redisClocks = context.redisClocks;
    this.owner = context.owner;
    this.authorities = context.authorities;
    this.services = context.services;
    this.listener = context.listener;
    this.violations = context.violations;
  }

  /** Starts everything. Logs and histories go into `folder`. */
  static async start(folder: string, { seed, hasVotes }: SystemOptions): Promise<SystemUnderTest> {
    mkdirSync(folder, { recursive: true });
    function clockOf(name: string): WallClock {
      return new WallClock(join(folder, `${name}.clock`));
    }
    const redisClocks = [clockOf("redis-a"), clockOf("redis-b"), clockOf("redis-c")];
    const redis = await ReplicatedRedis.start({
      config: hasVotes ? VOTES_REDIS_CONFIG : REDIS_CONFIG,
      envs: redisClocks.map(({ env }) => env),
    });
    await redis.reset();
    const owner = new Deployment();
    owner.use(redis);
    const authorities = await Promise.all(
      (hasVotes ? VOTERS : AUTHORITIES).map(
        async (name, number) =>
          await AuthorityInstance.open({
            name,
            owner,
            redisUrl: redis.url,
            maxStalenessMs: L_MS,
            clock: clockOf(name),
            voter: hasVotes ? { number, journal: join(folder, `${name}.journal`) } : undefined,
          }),
      ),
    );
    const services: ServiceProcess[] = [];
    const violations: Violation[] = [];
    for (const [index, name] of SERVICES.entries()) {
      const transform = detectSharedConnection(name, () => {
        const sentence = `${name} sends Syncs and validations on one connection`;
        violations.push({ label: "P-31", atMs: machineNowMs(), sentence });
      });
      const links = await Promise.all(
        authorities.map(async (authority) => ({
          calls: await owner.startProxy(authority, { transform }),
          stream: await owner.startProxy(authority),
        })),
      );
      services.push(
        new ServiceProcess({
          name,
          links,
          seed: seed + index,
          folder,
          clock: clockOf(name),
          onBroadcast: (broadcast) => {
            for (const other of services) if (other.name !== name) other.relay(broadcast);
          },
        }),
      );
    }
    await Promise.all(
      services.map(async (service) => {
        await service.start();
      }),
    );
    const links = await Promise.all(authorities.map((authority) => owner.startProxy(authority)));
    const listener = new ListenerProcess(clockOf("listener"), links, folder);
    await listener.start();
    return new SystemUnderTest({
      owner,
      redis,
      redisClocks,
      authorities,
      services,
      listener,
      violations,
    });
  }

  /** The proxies in front of all authority instances. */
  get callerLinks(): readonly TcpProxy[] {
    const links = this.services.flatMap((service) => service.links);
    return [...links.flatMap(({ calls, stream }) => [calls, stream]), ...this.listener.links];
  }

  /** The proxies in front of one authority instance. */
  linksTo(authority: AuthorityInstance): readonly TcpProxy[] {
    const index = this.authorities.indexOf(authority);
    return [...this.services, this.listener].flatMap(({ links }) =>
      links
        .slice(index, index + 1)
        .flatMap((link) => ("calls" in link ? [link.calls, link.stream] : [link])),
    );
  }

  get processes(): readonly RestartableProcess[] {
    return [...this.services, this.listener, ...this.authorities];
  }

  /** Voters serve without a voter or a Redis replica, so successful calls do not prove recovery. */
  async missingMembers(): Promise<readonly string[]> {
    const { authorities, redis } = this;
    if (authorities.every(({ journal }) => journal === undefined)) return [];
    const online = (await redis.admin.info("replication")).split("state=online").length - 1;
    const missing = online < redis.replicas.length ? ["a Redis replica is not online"] : [];
    for (const authority of authorities) {
      const voters = await authority.count("coatcheck_store_voter_missing");
      if (voters > 0) missing.push(`${authority.name} misses a voter`);
    }
    return missing;
  }

  writeLogs(folder: string): void {
    for (const process of this.processes) process.writeLogs(folder);
  }

  /** Stops the services first, so that they flush their histories. */
  async stop(): Promise<void> {
    for (const process of this.processes) await process.stop();
    await this.owner.stop();
  }
}
