import fc from "fast-check";

import { type Feature, FEATURES } from "./features.js";
import { type Setting, World } from "./simulation.js";
import { SCHEDULE, SETTING, type Step } from "./steps.js";

/** Some schedules to play, all made from one seed. */
export interface Batch {
  readonly seed: number;
  readonly schedules: number;
  /** The time after which no further schedule is begun, in ms; undefined: all are played. */
  readonly endsInMs?: number;
}

type Tally = Record<Feature, number>;

/** The outcome of a batch. */
export interface BatchResult {
  readonly seed: number;
  /** The number of schedules that were played. */
  readonly played: number;
  /** The number of them that came to each thing. */
  readonly tally: Readonly<Tally>;
  /** The first schedule that broke the promise, as short as it was found to be. */
  readonly violation: { readonly error: string; readonly schedule: string } | undefined;
}

const AT_ONCE = { thereMs: 0, backMs: 0, isLost: false };
/** Something to lose: without sessions and positions most schedules would prove nothing. */
const OPENING: readonly Step[] = [
  { kind: "create", who: 0 },
  { kind: "create", who: 1 },
  { kind: "open", client: 0, replica: 0, ...AT_ONCE },
  { kind: "open", client: 1, replica: 1, ...AT_ONCE },
  { kind: "tick", ms: 1 },
];

/** Plays schedules until one breaks the promise, and then looks for a shorter one that does. */
export async function runBatch({ seed, schedules, endsInMs }: Batch): Promise<BatchResult> {
  const tally = Object.fromEntries(FEATURES.map((feature) => [feature, 0])) as Tally;
  const property = fc.asyncProperty(SETTING, SCHEDULE, async (setting, steps) => {
    for (const feature of await play(setting, steps)) tally[feature] += 1;
  });
  const { numRuns, counterexample, errorInstance } = await fc.check(property, {
    seed,
    numRuns: schedules,
    plugins: endsInMs === undefined ? [] : [fc.interruptAfterTimeLimit(endsInMs)],
  });
  const error = errorInstance instanceof Error ? errorInstance.stack : undefined;
  const violation =
    counterexample === null
      ? undefined
      : { error: error ?? String(errorInstance), schedule: fc.stringify(counterexample) };
  return { seed, played: numRuns, tally, violation };
}

/** Plays one schedule. Returns what it came to. */
async function play(setting: Setting, steps: readonly Step[]): Promise<ReadonlySet<Feature>> {
  const world = new World(setting);
  for (const step of [...OPENING, ...steps]) await world.do(step);
  return world.features();
}
