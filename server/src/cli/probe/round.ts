import type { StepFailure } from "./instance-process.ts";
import type { PollResult } from "./messages.ts";

/** The time within which every authority instance learns of an incident mode change, in ms. */
const INCIDENT_PROPAGATION_MS = 500;

/**
 * Tracks the staleness bound L, which the authority may change at any time. A higher bound applies
 * immediately. A lower bound applies only after all leases granted under the old bound have
 * expired.
 */
export class GrantedBound {
  #boundMs = 0;
  #lowerSinceMs: number | undefined;

  /** Records the bound that the authority granted at `nowMs`, and returns the bound in effect. */
  record(grantedMs: number, nowMs: number): number {
    if (grantedMs < this.#boundMs) {
      this.#lowerSinceMs ??= nowMs;
      if (nowMs - this.#lowerSinceMs <= this.#boundMs + INCIDENT_PROPAGATION_MS)
        return this.#boundMs;
    }
    this.#boundMs = grantedMs;
    this.#lowerSinceMs = undefined;
    return grantedMs;
  }
}

/**
 * The results of a round: every cache was within the bound, at least one exceeded it, or at least
 * one could not be measured.
 */
export const RESULTS = ["within", "exceeded", "unknown"] as const;

export type RoundResult = (typeof RESULTS)[number];

/** The times of a revoke request and its response. The revocation was committed between them. */
export interface RevocationTimes {
  readonly sentAtMs: number;
  readonly respondedAtMs: number;
}

/** A lower and an upper bound on how long one SDK process accepted a revoked session. */
export interface Measurement {
  /** The lower bound: the time from the revoke response to the last acceptance. */
  readonly stalenessMs: number;
  /** The upper bound: the time from sending the revoke request to the last acceptance. */
  readonly latencyMs: number;
  /** True if the cache still accepted the session when the round ended. */
  readonly isAccepting: boolean;
}

/** The measurement of one SDK process, with the target that it connects to. */
type InstanceResult = { readonly target: string } & (Measurement | StepFailure);

/** The result of one revocation, with the measurement of each SDK process. */
export interface Round {
  readonly result: RoundResult;
  /**
   * The staleness bound that the round was checked against, in ms, or undefined if not yet known.
   */
  readonly boundMs: number | undefined;
  readonly instances: readonly InstanceResult[];
}

/**
 * Decides a round's result. One process above the bound fails it, even if others were not measured.
 */
export function evaluateRound(
  instances: readonly InstanceResult[],
  boundMs: number | undefined,
): Round {
  const exceedsBound = measurementsOf(instances).some(
    ({ stalenessMs }) => stalenessMs > (boundMs ?? Infinity),
  );
  const isFullyMeasured = measurementsOf(instances).length === instances.length;
  return {
    result: exceedsBound ? "exceeded" : isFullyMeasured ? "within" : "unknown",
    boundMs,
    instances,
  };
}

/** Returns the results of the SDK processes that could be measured. */
export function measurementsOf(
  instances: readonly InstanceResult[],
): readonly (InstanceResult & Measurement)[] {
  return instances.filter((one): one is InstanceResult & Measurement => "stalenessMs" in one);
}

/** Computes how long an SDK process kept accepting a revoked session. */
export function measure(
  { acceptedAtMs, memory }: PollResult,
  { sentAtMs, respondedAtMs }: RevocationTimes,
): Measurement | StepFailure {
  if (acceptedAtMs < sentAtMs && memory !== "knows") {
    return { why: "the cache had stopped serving the session before it was revoked" };
  }
  return {
    stalenessMs: Math.max(0, acceptedAtMs - respondedAtMs),
    latencyMs: Math.max(0, acceptedAtMs - sentAtMs),
    isAccepting: memory === "accepts",
  };
}

export function roundRobin<Item>(items: readonly Item[], index: number): Item {
  const item = items[index % items.length];
  if (item === undefined) throw new RangeError("Cannot select an item from an empty list");
  return item;
}
