// A discrete-event simulation of revocation delivery from Redis through the instances to services.
// docs/operations/capacity.md describes its assumptions.

import { seededRandom } from "../../../../test/kit/random/seeded-random.js";

/** The measured costs that the simulation uses, in ms. */
export interface Costs {
  /** The time from the call until a single watcher receives the event. */
  readonly alone: { readonly p50: number; readonly p99: number };
  readonly message: number;
  readonly receive: number;
  readonly sync: number;
  /** The share of an instance's time that goes into reading the log, below 1. */
  readonly pulls: number;
}

/** A deployment and its load. */
export interface Tree {
  readonly services: number;
  readonly replicas: number;
  readonly revocationsPerSecond: number;
  /** The total over all services. */
  readonly syncsPerSecond: number;
  /** True if the services of an instance share one process, as in the benchmark. */
  readonly isOneProcess: boolean;
}

const REVOCATIONS = 2_000;
/** The standard deviations from the median to p99 of a normal distribution. */
const Z_99 = 2.326;

/**
 * Returns the time from each revocation's call to the last service, in ms, deterministically.
 * Returns undefined if Syncs alone exceed the capacity of the instances.
 */
export function simulate(tree: Tree, costs: Costs): number[] | undefined {
  if ((tree.syncsPerSecond / tree.replicas) * costs.sync >= 1000 * (1 - costs.pulls)) {
    return undefined;
  }
  const random = seededRandom(1);
  let atMs = 0;
  const calls = Array.from({ length: REVOCATIONS }, () => {
    return (atMs += gapMs(tree.revocationsPerSecond, random));
  });
  const replicas = Array.from({ length: tree.replicas }, () =>
    tell(calls, { tree, costs }, random),
  );
  // The delay to a single watcher is log-normal, and already includes one message.
  const sigma = Math.log(costs.alone.p99 / costs.alone.p50) / Z_99;
  return calls.map((calledMs, index) => {
    const normal = Math.sqrt(-2 * Math.log(1 - random())) * Math.cos(2 * Math.PI * random());
    const trunkMs = costs.alone.p50 * Math.exp(sigma * normal) - costs.message - costs.receive;
    return trunkMs + Math.max(...replicas.map((told) => told[index] ?? NaN)) - calledMs;
  });
}

/** Simulates one instance, and returns when its last service received each revocation. */
function tell(
  calls: readonly number[],
  { tree, costs }: { readonly tree: Tree; readonly costs: Costs },
  random: () => number,
): number[] {
  const streams = Math.ceil(tree.services / tree.replicas);
  const syncsPerSecond = tree.syncsPerSecond / tree.replicas;
  const told: number[] = [];
  // Streams are served in turn, so a revocation is delivered after one more message per stream.
  const outAfter: number[] = [];
  let [nowMs, readMs, written] = [0, 0, 0];
  let syncMs = gapMs(syncsPerSecond, random);
  while (told.length < calls.length) {
    const callMs = calls[outAfter.length] ?? Infinity;
    if (callMs <= nowMs) {
      outAfter.push(written + streams);
    } else if (syncMs <= nowMs) {
      nowMs += costs.sync / (1 - costs.pulls);
      syncMs += gapMs(syncsPerSecond, random);
    } else if (told.length < outAfter.length) {
      nowMs += costs.message / (1 - costs.pulls);
      written += 1;
      readMs = Math.max(nowMs, tree.isOneProcess ? readMs : 0) + costs.receive;
      while (outAfter[told.length] === written) told.push(readMs);
    } else {
      nowMs = Math.min(callMs, syncMs);
    }
  }
  return told;
}

/** Draws the time to the next arrival of a Poisson process. */
function gapMs(perSecond: number, random: () => number): number {
  return (-1000 * Math.log(1 - random())) / perSecond;
}
