import { lookup } from "node:dns/promises";
import { isIP } from "node:net";

import { formatAddress, isLoopback } from "../../base/address.ts";
import { VOTER_COUNT } from "../../base/voters.ts";
import { HEALTH_PORT_OFFSET, PORT_MAX } from "./ports.ts";

export interface LayoutFlags {
  readonly ports: readonly number[];
  /** False if `ports` is the default. */
  readonly hasOwnPorts: boolean;
  readonly host: readonly string[];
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
  /** The address that stands for all interfaces, if its servers must listen on all of them. */
  readonly wildcard?: string | undefined;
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

/** The names that RFC 6761 and the usual /etc/hosts files give to loopback, and 127.1 and the like. */
const LOOPBACK_NAME =
  /(^|\.)localhost$|^localhost[46]?(\.localdomain[46]?)?$|^ip6-(localhost|loopback)$|^127[.\d]+$/;

/** Assigns the addresses and ports. If the flags do not fit together, returns the reason. */
export async function planMembers(flags: LayoutFlags): Promise<readonly Member[] | string> {
  const { addresses, sentinel: hasSentinels = false } = flags;
  const hasSharedName = addresses !== undefined && listScheme(addresses) === undefined;
  const ports =
    hasSharedName && !flags.hasOwnPorts ? addresses.map(() => flags.ports[0] ?? 0) : flags.ports;
  if (hasSharedName && (!flags.host.some(isPlainName) || new Set(ports).size > 1)) {
    return (
      "With host names, or with both IPv4 and IPv6, clients connect to one name and port. Add " +
      "--host with a name that resolves to all three hosts, and repeat the port in any --ports."
    );
  }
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
  const wildcard = await wildcardFor(addresses?.filter((each) => isIP(each) === 0) ?? []);
  const members = ports.map((port, index) => ({
    number: index + 1,
    address: addresses?.[index] ?? "127.0.0.1",
    wildcard: isIP(addresses?.[index] ?? "") === 0 ? wildcard : undefined,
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

/**
 * A server cannot listen on its host's name: Debian resolves that to 127.0.1.1 on the host itself,
 * and Redis would ignore an IPv6 address. The exception is names that all lead to this machine.
 */
async function wildcardFor(names: readonly string[]): Promise<string | undefined> {
  const found = await Promise.all(names.map((name) => lookup(name).catch(() => undefined)));
  if (found.every((each) => isLoopback(each?.address ?? ""))) return undefined;
  return found.some((each) => each?.family === 6) ? "::" : "0.0.0.0";
}

/** Returns the gRPC scheme that can list these addresses, if there is one. */
function listScheme(addresses: readonly string[]): string | undefined {
  const [family = 0, ...others] = new Set(addresses.map((address) => isIP(address)));
  return family === 0 || others.length > 0 ? undefined : `ipv${family}`;
}

function isPlainName(host: string): boolean {
  return isIP(host) === 0 && !host.startsWith("*");
}

/** True for a member's name, also in another domain or none. All members can share a first label. */
function isOwnName(name: string, members: readonly Member[]): boolean {
  const [label] = name.split(".");
  const owners = members.filter(({ address }) => address.split(".")[0] === label);
  if (owners.length < members.length) return owners.length > 0;
  return members.some(({ address }) => address === name);
}

/** Chooses the name that callers connect to. Without a shared one, it prefers one that reaches a host. */
function callersName(
  members: readonly Member[],
  hosts: readonly string[],
): { readonly name: string; readonly isShared: boolean } {
  const names = hosts.filter(isPlainName);
  const isOneMachine = members.every(({ address, wildcard }) =>
    isIP(address) === 0 ? wildcard === undefined : isLoopback(address),
  );
  const reachable = isOneMachine ? names : names.filter((name) => !LOOPBACK_NAME.test(name));
  const shared = reachable.find((name) => isLoopback(name) || !isOwnName(name, members));
  return { name: shared ?? reachable[0] ?? names[0] ?? "", isShared: shared !== undefined };
}

/** Returns the gRPC target of all instances. */
export function targetOf(members: readonly Member[], hosts: readonly string[]): string {
  const scheme = listScheme(members.map(({ address }) => address));
  if (scheme !== undefined) return `${scheme}:${endpoints(members, "port")}`;
  return `dns:///${callersName(members, hosts).name}:${members[0]?.port ?? 0}`;
}

/** Returns a warning if the callers' target cannot lead to all instances. */
export function targetWarning(
  members: readonly Member[],
  hosts: readonly string[],
): string | undefined {
  const { name, isShared } = callersName(members, hosts);
  if (isShared || listScheme(members.map(({ address }) => address)) !== undefined) return undefined;
  return (
    `Callers connect to ${name}, which leads to one host at most, so the loss of that host stops ` +
    "them. Choose a name that resolves to all three hosts. In the setup's directory, run " +
    '"coatcheck certificates renew --host <name>", and put the name in each caller\'s COATCHECK_TARGET.'
  );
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
    .flatMap(({ address: host, [kind]: port }) =>
      port === undefined ? [] : [formatAddress({ host, port })],
    )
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
