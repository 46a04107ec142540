import { VOTER_COUNT } from "../../base/voters.js";
import { HEALTH_PORT_OFFSET, PORT_MAX } from "./ports.js";

export interface LayoutFlags {
  readonly ports: readonly number[];
  readonly healthPorts?: readonly number[];
  readonly redisPort: number;
  readonly voters?: boolean;
  readonly sentinel?: boolean;
  readonly addresses?: readonly string[];
  readonly redisPorts: readonly number[];
  readonly sentinelPorts: readonly number[];
}

/** An authority instance, and the Redis node and Sentinel that run beside it, if any. */
export interface Member {
  readonly number: number;
  readonly address: string;
  /** The directory to copy to its host, within the setup. It is empty for one machine. */
  readonly folder: string;
  readonly port: number;
  readonly healthPort: number;
  readonly redisPort?: number | undefined;
  readonly sentinelPort?: number | undefined;
}

interface Listener {
  readonly address: string;
  readonly port: number;
  readonly option: string;
}

/** Assigns the addresses and ports. If the flags do not fit together, returns the reason. */
export function planMembers(flags: LayoutFlags): readonly Member[] | string {
  const { ports, addresses, sentinel: hasSentinels = false } = flags;
  const { healthPorts = ports.map((port) => port + HEALTH_PORT_OFFSET) } = flags;
  const redisPorts = hasSentinels ? flags.redisPorts : [flags.redisPort];
  const sentinelPorts = hasSentinels ? flags.sentinelPorts : [];
  if (
    hasSentinels &&
    [ports, redisPorts, sentinelPorts].some(({ length }) => length !== VOTER_COUNT)
  ) {
    return "--ports, --redis-ports and --sentinel-ports must each list three ports.";
  }
  if (flags.voters === true && ports.length < VOTER_COUNT) {
    return `--voters needs at least ${VOTER_COUNT} instances, but --ports lists ${ports.length}.`;
  }
  if (healthPorts.length !== ports.length || healthPorts.some((port) => port > PORT_MAX)) {
    return `--health-ports must list one port up to ${PORT_MAX} for each port in --ports.`;
  }
  const members = ports.map((port, index) => ({
    number: index + 1,
    address: addresses?.[index] ?? "127.0.0.1",
    folder: addresses === undefined ? "" : `host-${index + 1}`,
    port,
    healthPort: healthPorts[index] ?? 0,
    redisPort: redisPorts[index],
    sentinelPort: sentinelPorts[index],
  }));
  const taken = new Set<string>();
  for (const { address, port, option } of members.flatMap(listenersOf)) {
    if (taken.has(`${address}:${port}`))
      return `Port ${port} would be used twice. Change ${option}.`;
    taken.add(`${address}:${port}`);
  }
  return members;
}

export function listenersOf(member: Member): Listener[] {
  const { address, redisPort, sentinelPort } = member;
  return Object.entries({
    "--ports": member.port,
    "--health-ports": member.healthPort,
    [sentinelPort === undefined ? "--redis-port" : "--redis-ports"]: redisPort,
    "--sentinel-ports": sentinelPort,
  }).flatMap(([option, port]) => (port === undefined ? [] : [{ address, port, option }]));
}

/** Lists one kind of port as `address:port,address:port`. */
export function endpoints(
  members: readonly Member[],
  kind: "port" | "redisPort" | "sentinelPort",
): string {
  return members
    .flatMap(({ address, [kind]: port }) => (port === undefined ? [] : [`${address}:${port}`]))
    .join(",");
}

/** Returns the paths of a member's Redis node and Sentinel, within its folder. */
export function redisPaths({
  number,
  sentinelPort,
}: Member): Record<"data" | "redis" | "sentinel", string> {
  // With Sentinels, both files hold passwords and are rewritten at each failover.
  const data = sentinelPort === undefined ? "data/redis" : `data/redis-${number}`;
  const redis = sentinelPort === undefined ? "redis.conf" : `${data}/redis.conf`;
  return { data, redis, sentinel: `${data}/sentinel.conf` };
}
