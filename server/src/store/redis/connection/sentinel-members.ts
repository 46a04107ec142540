import { isSameNode, type Membership } from "./primary-choice.ts";
import type { Address } from "./redis-url.ts";
import type { Peer, SentinelConnection } from "./sentinel-connection.ts";

/** The most Sentinels to learn. */
const LEARNED_MAX = 16;

type Located = Pick<Peer, "address">;

/** The Sentinels in the URL, and those that they and their successors have reported. */
export class SentinelMembers {
  readonly listed: readonly Located[];
  /** Includes the listed Sentinels, at the addresses that they announce. */
  #learned: readonly Peer[] = [];

  constructor(listed: readonly Address[]) {
    this.listed = listed.map((address) => ({ address }));
  }

  /** Every address to ask, starting with those in the URL. */
  get all(): readonly Located[] {
    return [...this.listed, ...this.#learned.filter((peer) => !includes(this.listed, peer))];
  }

  /** The number of Sentinels, for a majority. */
  get size(): number {
    return Math.max(this.listed.length, this.#learned.length);
  }

  membership(one: Located): Membership {
    return { isListed: includes(this.listed, one), isLearned: includes(this.#learned, one) };
  }

  /** Returns how many of these Sentinels are certain to be distinct. */
  count(some: readonly Located[]): number {
    const distinct = some.filter((one, at) => !includes(some.slice(0, at), one));
    const groups = [this.listed, this.#learned];
    return Math.max(...groups.map((all) => distinct.filter((one) => includes(all, one)).length));
  }

  /**
   * Learns from the Sentinels that name the current primary. Forgetting takes at least two of them,
   * and a majority by the URL's count, because one that is cut off considers all others dead.
   */
  learn(agreeing: readonly Pick<SentinelConnection, "address" | "peers">[]): void {
    const reporters = this.count(agreeing.filter(({ peers }) => peers !== undefined));
    const mayForget = 2 * reporters > Math.max(2, this.listed.length);
    const retained = this.#learned.filter((peer) => !mayForget || includes(agreeing, peer));
    const learned: Peer[] = [];
    for (const peer of [...agreeing.flatMap(({ peers = [] }) => peers), ...retained]) {
      const isKnown = includes(learned, peer) || learned.some(({ id }) => id === peer.id);
      if (!isKnown && learned.length < LEARNED_MAX) learned.push(peer);
    }
    this.#learned = learned;
  }
}

function includes(group: readonly Located[], one: Located): boolean {
  return group.some((other) => isSameNode(one, other));
}
