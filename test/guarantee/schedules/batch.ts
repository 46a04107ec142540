import * as fc from "fast-check";

import { runDetails } from "../../kit/random/run-details.ts";
import { type Feature, FEATURES } from "./features.ts";
import { Simulation, type SimulationOptions } from "./simulation.ts";
import { SCHEDULE, SIMULATION_OPTIONS, type Step } from "./steps.ts";

/** A number of schedules that are generated from one seed. */
export interface Batch {
  readonly seed: number;
  readonly schedules: number;
  /** No schedule starts after this time. If undefined, all schedules run. */
  readonly endsInMs?: number;
}

type Tally = Record<Feature, number>;

export interface BatchResult {
  readonly seed: number;
  readonly completed: number;
  /** The number of schedules in which each feature occurred. */
  readonly tally: Readonly<Tally>;
  /** The first schedule that violated an invariant, after shrinking. */
  readonly violation: { readonly error: string; readonly schedule: string } | undefined;
}

const NO_DELAY = { requestDelayMs: 0, responseDelayMs: 0, isLost: false };
/** Creates sessions, opens streams, signs and warms a cache, or most schedules would test nothing. */
const SETUP_STEPS: readonly Step[] = [
  { kind: "create", selector: 0 },
  { kind: "create", selector: 1 },
  { kind: "open", client: 0, instance: 0, ...NO_DELAY },
  { kind: "open", client: 1, instance: 1, ...NO_DELAY },
  { kind: "tick", ms: 1 },
  { kind: "sign", selector: 0, instance: 0 },
  { kind: "sign", selector: 1, instance: 1 },
  { kind: "validate", selector: 0, tokens: [0, 1], client: 0, instance: 0, ...NO_DELAY },
];

/** Runs schedules until one violates an invariant, and then shrinks that schedule. */
export async function runBatch({ seed, schedules, endsInMs }: Batch): Promise<BatchResult> {
  const tally = Object.fromEntries(FEATURES.map((feature) => [feature, 0])) as Tally;
  const property = fc.property(SIMULATION_OPTIONS, SCHEDULE, async (options, steps) => {
    for (const feature of await run(options, steps)) tally[feature] += 1;
  });
  const { numRuns, counterexample, errorInstance } = await runDetails(property, {
    seed,
    numRuns: schedules,
    plugins: endsInMs === undefined ? [] : [fc.interruptAfterTimeLimit(endsInMs)],
  });
  const error = errorInstance instanceof Error ? errorInstance.stack : undefined;
  const violation =
    counterexample === null
      ? undefined
      : { error: error ?? String(errorInstance), schedule: fc.stringify(counterexample) };
  return { seed, completed: numRuns, tally, violation };
}

/** Runs one schedule and returns the features that occurred. */
async function run(
  options: SimulationOptions,
  steps: readonly Step[],
): Promise<ReadonlySet<Feature>> {
  const simulation = new Simulation(options);
  for (const step of [...SETUP_STEPS, ...steps]) await simulation.step(step);
  return simulation.features();
}
