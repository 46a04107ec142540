import { seededRandom, shuffled } from "../../kit/random/seeded-random.ts";
import type { Fault } from "./faults/fault.ts";
import type { Family } from "./faults/faults.ts";

export interface Plan {
  /** At least one family, each with at least one fault. */
  readonly families: readonly Family[];
  readonly seed: number;
  /** How long to inject faults. Undefined injects each kind exactly once. */
  readonly seconds: number | undefined;
}

/**
 * Yields each kind of fault once before any repeats, taking one from each family in turn. It does
 * not stop before every family has had a turn, however slow the machine is.
 */
export function* scheduleFaults(
  { families, seed, seconds }: Plan,
  elapsedMs: () => number,
): Generator<Fault> {
  const random = seededRandom(seed);
  let count = 0;
  do {
    for (const fault of interleave(families, random)) {
      if (count >= families.length && elapsedMs() >= (seconds ?? Infinity) * 1_000) return;
      count += 1;
      yield fault;
    }
  } while (seconds !== undefined);
}

function interleave(families: readonly Family[], random: () => number): Fault[] {
  return shuffled(random, families)
    .flatMap(({ faults }) => shuffled(random, faults).map((fault, turn) => ({ fault, turn })))
    .sort((a, b) => a.turn - b.turn)
    .map(({ fault }) => fault);
}

/** The families whose faults reset no cache, except that of a killed service. */
const CACHE_KEEPING = new Set(["processes", "network", "item streams", "resources"]);

/** Like `scheduleFaults`, but inserts faults that reset no cache while `mustKeepCaches` holds. */
export function* scheduleKeepingCaches(
  plan: Plan,
  elapsedMs: () => number,
  mustKeepCaches: () => boolean,
): Generator<Fault> {
  const families = plan.families.filter(({ name }) => CACHE_KEEPING.has(name));
  const scheduled = scheduleFaults(plan, elapsedMs);
  const inserted = scheduleFaults({ ...plan, families }, elapsedMs);
  for (;;) {
    const fault = (families.length > 0 && mustKeepCaches() ? inserted : scheduled).next();
    if (fault.done === true) break;
    yield fault.value;
  }
  yield* scheduled;
}
