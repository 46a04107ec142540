/**
 * Limits a client to some of a target's addresses, as gRFC A68 describes (P-31).
 *
 * The client ranks the addresses by a hash of each with its own random seed, and uses the first
 * ones. An added or removed address therefore changes at most one member of the subset.
 *
 * Unlike in A68, an address does not count while it refuses connections or completes no handshake,
 * so the next in rank stands in for it. The channel keeps dialling it, and drops the stand-in once
 * it connects. If all addresses are down, the client dials them all, as it does without a subset.
 *
 * The subset is a load-balancing policy, so the channel's target and its TLS name stay as they are.
 */
import { createHash, randomUUID } from "node:crypto";

import { type ChannelOptions, connectivityState, experimental } from "@grpc/grpc-js";

import type { Clock, Timer } from "../base/clock.ts";

/** An address that has not completed a handshake within this time is down, in ms. */
const HANDSHAKE_MS = 2_000;

/** The experimental members of grpc-js that a subset needs. None is used when this module loads. */
const REQUIRED = [
  ...["ChildLoadBalancerHandler", "createChildChannelControlHelper", "parseLoadBalancingConfig"],
  ...["registerLoadBalancerType", "statusOrFromValue", "subchannelAddressToString"],
  "SUBCHANNEL_ARGS_EXCLUDE_KEY_PREFIX",
];

/** The channel option that holds a `ChannelRole`. Its prefix keeps it from separating connections. */
function roleOption(): string {
  return `${experimental.SUBCHANNEL_ARGS_EXCLUDE_KEY_PREFIX}.coatcheck_subset`;
}

/** The policy's name is unique, because several versions of the SDK can share one grpc-js. */
const POLICY = `coatcheck_subset_${randomUUID()}`;

/** Endpoints by their address, in the order of their rank. */
type Ranking = ReadonlyMap<string, experimental.Endpoint>;
type Update = Parameters<experimental.LoadBalancer["updateAddressList"]>;

interface ChannelRole {
  readonly subset: Subset;
  /** True for a channel with one connection, which looks for an instance that has the store. */
  readonly isSingle?: boolean;
  /** Called when the channel has dropped a connected address, which its streams should leave. */
  readonly onDropped?: (() => void) | undefined;
}

/** The state that all of a client's channels to one target share. */
export class Subset {
  readonly options: { readonly size: number; readonly seed: string; readonly clock: Clock };
  readonly balancers = new Set<SubsetBalancer>();
  /** The addresses that searches have dialled, with the latest last. */
  readonly searched = new Set<string>();

  constructor(options: Subset["options"]) {
    this.options = options;
    const missing = REQUIRED.find((name) => Reflect.get(experimental, name) === undefined);
    if (missing !== undefined) {
      throw new Error(
        `Cannot use subsetSize with this version of @grpc/grpc-js, which lacks experimental.${missing}. ` +
          "Remove the option, install @grpc/grpc-js 1.14, or upgrade Coatcheck",
      );
    }
    experimental.registerLoadBalancerType(POLICY, SubsetBalancer, SubsetConfig);
  }

  /** Returns the options that make a channel use this subset. */
  channelOptions(role: Omit<ChannelRole, "subset">): ChannelOptions {
    return {
      "grpc.service_config": JSON.stringify({ loadBalancingConfig: [{ [POLICY]: {} }] }),
      // A function, because grpc-js converts its options to JSON for tracing.
      [roleOption()]: (): ChannelRole => ({ ...role, subset: this }),
    };
  }

  rank(endpoints: readonly experimental.Endpoint[]): Ranking {
    const hashed = endpoints.map((endpoint) => {
      const address = endpoint.addresses.map(experimental.subchannelAddressToString).join();
      const hash = createHash("sha256").update(`${this.options.seed} ${address}`).digest();
      return { address, endpoint, hash };
    });
    hashed.sort((a, b) => a.hash.compare(b.hash));
    const ranking = new Map(hashed.map(({ address, endpoint }) => [address, endpoint]));
    for (const address of this.searched) if (!ranking.has(address)) this.searched.delete(address);
    return ranking;
  }
}

/** An address that a channel dials. */
interface Member {
  isDown: boolean;
  connection?: experimental.SubchannelInterface;
  handshake?: Timer | undefined;
}

/** Passes the subset of one channel's addresses to `round_robin`. */
class SubsetBalancer implements experimental.LoadBalancer {
  readonly exitIdle: () => void;
  readonly resetBackoff: () => void;
  readonly getTypeName = (): string => POLICY;
  readonly #child: experimental.ChildLoadBalancerHandler;
  readonly #members = new Map<string, Member>();
  #latest: { role: ChannelRole; options: ChannelOptions; note: string } | undefined;
  #ranking: Ranking = new Map();
  /** True from a lookup until the other channels have its addresses. */
  #hasNewRanking = false;

  constructor(helper: experimental.ChannelControlHelper) {
    this.#child = new experimental.ChildLoadBalancerHandler(
      experimental.createChildChannelControlHelper(helper, {
        createSubchannel: (address, options) => {
          const connection = helper.createSubchannel(address, options);
          const member = this.#members.get(experimental.subchannelAddressToString(address));
          if (member !== undefined) member.connection = connection;
          return connection;
        },
        updateState: (state, ...rest) => {
          this.#checkMembers();
          if (state === connectivityState.READY) this.#shareRanking();
          // Calls wait for a stand-in instead of failing.
          if (this.#applySoon() && state === connectivityState.TRANSIENT_FAILURE) return;
          helper.updateState(state, ...rest);
        },
      }),
    );
    this.exitIdle = this.#child.exitIdle.bind(this.#child);
    this.resetBackoff = this.#child.resetBackoff.bind(this.#child);
  }

  updateAddressList(...[endpoints, , options, note]: Update): boolean {
    const role = (options[roleOption()] as () => ChannelRole)();
    this.#latest = { role, options, note };
    if (!endpoints.ok)
      return this.#child.updateAddressList(endpoints, childOf(role), options, note);
    this.#ranking = role.subset.rank(endpoints.value);
    this.#hasNewRanking = true;
    if (role.isSingle !== true) role.subset.balancers.add(this);
    return this.#apply();
  }

  destroy(): void {
    const { subset, isSingle } = this.#latest?.role ?? {};
    subset?.balancers.delete(this);
    this.#latest = undefined;
    for (const [address, { connection, handshake }] of this.#members) {
      handshake?.cancel();
      if (isSingle !== true || connection?.getConnectivityState() === connectivityState.IDLE)
        continue;
      subset?.searched.delete(address);
      subset?.searched.add(address);
    }
    this.#members.clear();
    this.#child.destroy();
  }

  #checkMembers(): void {
    for (const member of this.#members.values()) {
      const state = member.connection?.getConnectivityState();
      if (state === connectivityState.READY || state === connectivityState.TRANSIENT_FAILURE) {
        member.isDown = state !== connectivityState.READY;
        member.handshake?.cancel();
        member.handshake = undefined;
      } else {
        member.handshake ??= this.#latest?.role.subset.options.clock.setTimer(HANDSHAKE_MS, () => {
          member.isDown = true;
          this.#applySoon();
        });
      }
    }
  }

  /** A channel without calls makes no lookups, so it follows those of the other channels. */
  #shareRanking(): void {
    if (!this.#hasNewRanking) return;
    this.#hasNewRanking = false;
    for (const other of this.#latest?.role.subset.balancers ?? []) {
      other.#ranking = this.#ranking;
      if (other !== this) other.#applySoon();
    }
  }

  /** Returns the state of an address in each channel that dials it. */
  #statesOf({ balancers }: Subset, address: string): Member[] {
    return [...balancers].flatMap((each) => each.#members.get(address) ?? []);
  }

  /** Returns the addresses to dial. A new one counts as down if another channel has found it so. */
  #select({ subset, isSingle }: ChannelRole): Map<string, Member> {
    const selected = new Map<string, Member>();
    let missing = isSingle === true ? Infinity : subset.options.size;
    for (const address of isSingle === true ? this.#searchOrder(subset) : this.#ranking.keys()) {
      const member = this.#members.get(address) ?? {
        isDown: this.#statesOf(subset, address).some(({ isDown }) => isDown),
      };
      selected.set(address, member);
      if (!member.isDown) missing -= 1;
      if (missing === 0) break;
    }
    return selected;
  }

  /** Each search tries another address. Those in use come last, because they have just failed a check. */
  #searchOrder(subset: Subset): string[] {
    const untried = [...this.#ranking.keys()].filter((each) => !subset.searched.has(each));
    const isInUse = (address: string): number => Math.sign(this.#statesOf(subset, address).length);
    return [...untried, ...subset.searched].sort((a, b) => isInUse(a) - isInUse(b));
  }

  /** Returns true if the selection has changed. The child cannot be updated from its callback. */
  #applySoon(): boolean {
    if (this.#latest === undefined || this.#latest.role.isSingle === true) return false;
    const selected = [...this.#select(this.#latest.role).keys()];
    const isSame =
      selected.length === this.#members.size && selected.every((each) => this.#members.has(each));
    if (!isSame) process.nextTick(() => this.#apply());
    return !isSame;
  }

  #apply(): boolean {
    if (this.#latest === undefined) return false;
    const { role, options, note } = this.#latest;
    const selected = this.#select(role);
    let hasDropped = false;
    for (const [address, { connection, handshake }] of this.#members) {
      if (selected.has(address)) continue;
      hasDropped ||= connection?.getConnectivityState() === connectivityState.READY;
      handshake?.cancel();
      this.#members.delete(address);
    }
    for (const [address, member] of selected) this.#members.set(address, member);
    const list = experimental.statusOrFromValue(
      [...selected.keys()].flatMap((address) => this.#ranking.get(address) ?? []),
    );
    const isAccepted = this.#child.updateAddressList(list, childOf(role), options, note);
    if (hasDropped) role.onDropped?.();
    return isAccepted;
  }
}

function childOf({ isSingle }: ChannelRole): experimental.TypedLoadBalancingConfig {
  const policy = isSingle === true ? "pick_first" : "round_robin";
  return experimental.parseLoadBalancingConfig({ [policy]: {} });
}

/** The policy's entry in the service config, which has no fields. */
class SubsetConfig implements experimental.TypedLoadBalancingConfig {
  static readonly createFromJson = (): SubsetConfig => new SubsetConfig();
  readonly getLoadBalancerName = (): string => POLICY;
  readonly toJsonObject = (): object => ({ [POLICY]: {} });
}
