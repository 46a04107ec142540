import type { Address } from "./redis-url.ts";

/*
 * Decides from the Sentinels' replies which Redis node is the primary.
 *
 * One Sentinel is not enough, because a Sentinel that restarts together with an old primary names
 * that node until it hears from the others. Its data lacks every later revocation.
 */

/** The wait for a majority if the replies agree, in ms. It covers a Sentinel's restart. */
const AGREED_WAIT_MS = 3_000;

/** The wait if the replies conflict, in ms. A restarted Sentinel is outdated for about 10 s. */
export const DISAGREEMENT_WAIT_MS = 15_000;

/** A primary, as a Sentinel names it. */
export interface ReportedPrimary {
  readonly address: Address;
  /** The configuration epoch, which grows with each failover. NaN if the ACL hides it. */
  readonly epoch: number;
}

/**
 * The groups to which a Sentinel's address belongs. A majority must form within one group, because
 * a Sentinel may have one address in the URL and announce another.
 */
export interface Membership {
  readonly isListed: boolean;
  readonly isLearned: boolean;
}

/** The latest reply of one Sentinel. */
type Vote = ReportedPrimary & Membership;

/** The most likely primary. */
export interface Choice extends ReportedPrimary {
  /**
   * True if a majority or a higher epoch supports it. Only then may it replace a working primary.
   */
  readonly isElected: boolean;
  /** The time to wait for a better choice before a connection uses this one, in ms. */
  readonly waitMs: number;
}

/** A node, with the highest epoch and the votes that it received. */
interface Candidate extends ReportedPrimary {
  readonly votes: number;
}

/**
 * Returns the most likely primary, or undefined if there are no votes. `listed` is the number of
 * Sentinels in the URL, and `size` that of all. Every comparison with an unknown epoch is false.
 */
export function choosePrimary(
  votes: readonly Vote[],
  { listed, size }: { readonly listed: number; readonly size: number },
  current: ReportedPrimary | undefined,
): Choice | undefined {
  const listedVotes = votes.filter(({ isListed }) => isListed);
  const inUrl = rank(listedVotes, current);
  const inUrlMajority = inUrl.find((candidate) => 2 * candidate.votes > listed);
  const learned = votes.filter(({ isLearned }) => isLearned);
  const majority = inUrlMajority ?? rank(learned, current).find((node) => 2 * node.votes > size);
  const [best, second] = inUrlMajority === undefined ? rank(votes, current) : inUrl;
  if (best === undefined) return undefined;
  const elected = best.epoch > ((majority ?? current)?.epoch ?? NaN) ? best : majority;
  const { address, epoch } = elected ?? best;
  // Even a majority can be outdated, for example if one host name leads to any of the Sentinels.
  const isOutdated = epoch < (current?.epoch ?? NaN);
  const hasDisagreement = elected === undefined && second !== undefined && !(epoch > second.epoch);
  const waitMs = elected === undefined ? AGREED_WAIT_MS : 0;
  return {
    address,
    epoch,
    isElected: elected !== undefined,
    waitMs: isOutdated || hasDisagreement ? DISAGREEMENT_WAIT_MS : waitMs,
  };
}

/**
 * Groups the votes by node, with the most likely primary first. The current primary loses a tie,
 * because a tie matters only if that node does not work.
 */
function rank(votes: readonly Vote[], current: ReportedPrimary | undefined): readonly Candidate[] {
  const candidates = votes
    .filter((vote, index) => votes.findIndex((other) => isSameNode(vote, other)) === index)
    .map((vote): Candidate => {
      const nodeVotes = votes.filter((other) => isSameNode(vote, other));
      const epochs = nodeVotes.map(({ epoch }) => epoch).filter(Number.isFinite);
      return {
        address: vote.address,
        epoch: epochs.length === 0 ? NaN : Math.max(...epochs),
        votes: nodeVotes.length,
      };
    });
  return candidates.sort((a, b) => {
    if (Math.abs(b.epoch - a.epoch) > 0) return b.epoch - a.epoch;
    if (b.votes !== a.votes) return b.votes - a.votes;
    return Number(isSameNode(a, current)) - Number(isSameNode(b, current));
  });
}

/** True if both have the same address. */
export function isSameNode(
  { address }: { readonly address: Address },
  other: { readonly address: Address } | undefined,
): boolean {
  return address.host === other?.address.host && address.port === other.address.port;
}
