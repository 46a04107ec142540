import { type ClusterOptions, RedisCluster } from "./cluster.ts";
import { RedisServer, type RedisServerOptions } from "./redis-server.ts";
import { type ReplicatedOptions, ReplicatedRedis } from "./replicated.ts";
import { type SentinelOptions, SentinelRedis } from "./sentinel.ts";

export type { RedisCluster, RedisServer, SentinelRedis };

interface Topologies {
  readonly single: { options: RedisServerOptions; started: RedisServer };
  readonly replicated: { options: ReplicatedOptions; started: ReplicatedRedis };
  readonly sentinel: { options: SentinelOptions; started: SentinelRedis };
  readonly cluster: { options: ClusterOptions; started: RedisCluster };
}

export type TopologyName = keyof Topologies;
export type RedisOptions<Name extends TopologyName> = Topologies[Name]["options"] & {
  /** @default "single" */
  readonly topology?: Name;
};
export type StartedRedis<Name extends TopologyName> = Topologies[Name]["started"];

const STARTERS: {
  readonly [Name in TopologyName]: (
    options: Topologies[Name]["options"],
  ) => Promise<StartedRedis<Name>>;
} = {
  single: (options) => RedisServer.create(options),
  replicated: (options) => ReplicatedRedis.start(options),
  sentinel: (options) => SentinelRedis.create(options),
  cluster: (options) => RedisCluster.create(options),
};

/** Starts private Redis processes on free loopback ports, and waits until they can serve. */
export async function startRedis<Name extends TopologyName = "single">(
  options: RedisOptions<Name> = {},
): Promise<StartedRedis<NoInfer<Name>>> {
  return await STARTERS[options.topology ?? ("single" as Name)](options);
}

/** Returns a Redis URL with other credentials: `user:password`, or none if `login` is empty. */
export function withLogin(url: string, login: string): string {
  return url.replace(/\/\/([^/]*@)?/, login === "" ? "//" : `//${login}@`);
}
