// A discrete-event simulation of revocation delivery from Redis through the instances to services.
// docs/reference/capacity-model.md describes its assumptions.

import { seededRandom } from "../../../../test/kit/random/seeded-random.ts";

/** The measured costs that the simulation uses, in ms. */
export interface Costs {
  /** The time from the call until a single watcher receives the event. */
  readonly singleWatcher: { readonly p50: number; readonly p99: number };
  readonly message: number;
  readonly receive: number;
  readonly sync: number;
  /** The share of an instance's time that goes into reading the log, below 1. */
  readonly pulls: number;
}

/** A deployment and its load. */
export interface Fleet {
  readonly services: number;
  readonly instances: number;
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
export function simulate(fleet: Fleet, costs: Costs): number[] | undefined {
  if ((fleet.syncsPerSecond / fleet.instances) * costs.sync >= 1000 * (1 - costs.pulls)) {
    return undefined;
  }
  const random = seededRandom(1);
  let atMs = 0;
  const calls = Array.from({ length: REVOCATIONS }, () => {
    return (atMs += gapMs(fleet.revocationsPerSecond, random));
  });
  const instances = Array.from({ length: fleet.instances }, () =>
    simulateInstance(calls, { fleet, costs }, random),
  );
  // The delay to a single watcher is log-normal, and already includes one message.
  const sigma = Math.log(costs.singleWatcher.p99 / costs.singleWatcher.p50) / Z_99;
  return calls.map((calledMs, index) => {
    const normal = Math.sqrt(-2 * Math.log(1 - random())) * Math.cos(2 * Math.PI * random());
    const throughRedisMs =
      costs.singleWatcher.p50 * Math.exp(sigma * normal) - costs.message - costs.receive;
    return (
      throughRedisMs +
      Math.max(...instances.map((deliveredMs) => deliveredMs[index] ?? NaN)) -
      calledMs
    );
  });
}

/** Simulates one instance, and returns when its last service received each revocation. */
function simulateInstance(
  calls: readonly number[],
  { fleet, costs }: { readonly fleet: Fleet; readonly costs: Costs },
  random: () => number,
): number[] {
  const streams = Math.ceil(fleet.services / fleet.instances);
  const syncsPerSecond = fleet.syncsPerSecond / fleet.instances;
  const deliveredMs: number[] = [];
  // Streams are served in turn, so a revocation is delivered after one more message per stream.
  const deliveredAtWrite: number[] = [];
  let [nowMs, readMs, written] = [0, 0, 0];
  let syncMs = gapMs(syncsPerSecond, random);
  while (deliveredMs.length < calls.length) {
    const callMs = calls[deliveredAtWrite.length] ?? Infinity;
    if (callMs <= nowMs) {
      deliveredAtWrite.push(written + streams);
    } else if (syncMs <= nowMs) {
      nowMs += costs.sync / (1 - costs.pulls);
      syncMs += gapMs(syncsPerSecond, random);
    } else if (deliveredMs.length < deliveredAtWrite.length) {
      nowMs += costs.message / (1 - costs.pulls);
      written += 1;
      readMs = Math.max(nowMs, fleet.isOneProcess ? readMs : 0) + costs.receive;
      while (deliveredAtWrite[deliveredMs.length] === written) deliveredMs.push(readMs);
    } else {
      nowMs = Math.min(callMs, syncMs);
    }
  }
  return deliveredMs;
}

/** Draws the time to the next arrival of a Poisson process. */
function gapMs(perSecond: number, random: () => number): number {
  return (-1000 * Math.log(1 - random())) / perSecond;
}
