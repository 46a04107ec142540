import type { Unknown } from "./instance-process.js";
import type { Sighting } from "./messages.js";

/** The results of a round: all within the bound, one above it, or it cannot be told. */
export const RESULTS = ["within", "exceeded", "unknown"] as const;

/** One of `RESULTS`. */
export type Result = (typeof RESULTS)[number];

/** A revocation. Its commit lies between the two instants of the machine. */
export interface Revocation {
  readonly sentAtMs: number;
  readonly answeredAtMs: number;
}

/** The time for which one instance went on accepting, between two honest bounds. */
export interface Measurement {
  /** The time from the OK of the revocation to the last acceptance: it was no shorter. */
  readonly stalenessMs: number;
  /** The time from the sending of the revocation to the last acceptance: it was no longer. */
  readonly latencyMs: number;
  /** True if memory still accepted when the round ended. */
  readonly isAccepting: boolean;
}

/** One instance of the SDK, by the address it was given, and how long it accepted. */
type InstanceResult = { readonly target: string } & (Measurement | Unknown);

/** One revocation, and what came of it in each instance. */
export interface Round {
  readonly result: Result;
  /** The bound that the round was held to, in ms; undefined while none is known. */
  readonly boundMs: number | undefined;
  readonly instances: readonly InstanceResult[];
}

/** Judges what was seen. One that is above the bound counts, whatever is unknown of the others. */
export function judgeRound(
  instances: readonly InstanceResult[],
  boundMs: number | undefined,
): Round {
  const isAbove = measured(instances).some(
    ({ stalenessMs }) => stalenessMs > (boundMs ?? Infinity),
  );
  const isKnown = measured(instances).length === instances.length;
  return { result: isAbove ? "exceeded" : isKnown ? "within" : "unknown", boundMs, instances };
}

/** The instances of which it is known how long they accepted. */
export function measured(
  instances: readonly InstanceResult[],
): readonly (InstanceResult & Measurement)[] {
  return instances.filter((one): one is InstanceResult & Measurement => "stalenessMs" in one);
}

/** Tells how long an instance went on accepting. */
export function measure(
  { acceptedAtMs, memory }: Sighting,
  { sentAtMs, answeredAtMs }: Revocation,
): Measurement | Unknown {
  if (acceptedAtMs < sentAtMs && memory !== "knows") {
    return { why: "the cache had stopped serving the session before it was revoked" };
  }
  return {
    stalenessMs: Math.max(0, acceptedAtMs - answeredAtMs),
    latencyMs: Math.max(0, acceptedAtMs - sentAtMs),
    isAccepting: memory === "accepts",
  };
}
