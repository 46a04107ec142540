import { isSameNode } from "./primary-choice.ts";
import type { SentinelConnection } from "./sentinel-connection.ts";

/** The smallest number of Sentinels that can fail over without one of them. */
const REDUNDANT_SENTINELS = 3;

/** What the Sentinels show of the deployment's redundancy. */
export interface SentinelCensus {
  /** The Sentinels that answer this process, or that an answering Sentinel reaches. */
  readonly answering: number;
  readonly missing: number;
  /** The Redis replicas that the Sentinels remember, even dead ones. Undefined if none says. */
  readonly knownReplicas: number | undefined;
}

/**
 * Counts the Sentinels from the latest replies of those in the URL, and of the `reporters` whose
 * view of the others is current. It compares numbers and not addresses, so that a replacement makes
 * up for a predecessor that the Sentinels remember or the URL names.
 */
export function takeCensus(
  listed: readonly SentinelConnection[],
  reporters: readonly SentinelConnection[],
): SentinelCensus {
  const down = listed.filter(isDown);
  const reached = reporters.map(
    ({ peers = [] }) =>
      1 + peers.filter((peer) => !down.some((one) => isSameNode(one, peer))).length,
  );
  const answering = Math.max(listed.length - down.length, ...reached);
  const known = reporters.flatMap((reporter) => reporter.known ?? []);
  const knownSentinels = Math.max(listed.length, ...known.map(({ sentinels }) => sentinels));
  // If the ACL hides the other Sentinels, only those in the URL can be seen to be down.
  const isHidden = reporters.every(({ peers }) => peers === undefined);
  const alive = isHidden ? knownSentinels - down.length : answering;
  return {
    answering,
    missing: Math.max(0, Math.min(knownSentinels, sentinelsWanted(listed.length)) - alive),
    knownReplicas:
      known.length === 0 ? undefined : Math.max(...known.map(({ replicas }) => replicas)),
  };
}

/** A Sentinel that refuses this client's login or certificate may still serve the others. */
function isDown({ failure }: SentinelConnection): boolean {
  return failure !== undefined && !failure.startsWith("SENTINEL_");
}

/** An even number of addresses is rounded down, because one may be that of a predecessor. */
function sentinelsWanted(listed: number): number {
  return Math.max(REDUNDANT_SENTINELS, listed % 2 === 0 ? listed - 1 : listed);
}
