import { setTimeout as sleep } from "node:timers/promises";

import { machineNowMs } from "#server/base/clock.js";

import { print } from "../../kit/process/print.js";
import { seededRandom, shuffled } from "../../kit/random/seeded-random.js";
import type { Violation } from "./checks/violation.js";
import { L_MS, type Site } from "./deployment/deployment.js";
import type { Episode, Fault } from "./faults/fault.js";
import { OPERATIONS } from "./history.js";

/** The longest time until all must be well again after a fault, in ms: a busy machine is no fault. */
const WELL_MS_MAX = 120_000;
const LOOK_MS = 10;

/** The calls that have to succeed after a fault: all but the one that waits for seconds by itself. */
const PROMPT = [...OPERATIONS, "validate" as const].filter((kind) => kind !== "revoke-everywhere");

/** Stands for the label of a promise where a fault did not happen. */
export const NO_FAULT = "no-fault";

/** The faults of a run. */
export interface CourseOptions {
  readonly faults: readonly Fault[];
  readonly seconds: number;
  readonly seed: number;
}

/** The faults that befell a site, and anything that was wrong meanwhile. */
interface Course {
  readonly episodes: readonly Episode[];
  readonly violations: readonly Violation[];
}

/**
 * Has one fault after the other befall a site, each kind before any comes again. It ends early
 * where a process ended by itself, or where not all became well again.
 */
export async function runCourse(
  site: Site,
  { faults, seconds, seed }: CourseOptions,
): Promise<Course> {
  const random = seededRandom(seed);
  const episodes: Episode[] = [];
  let left: Fault[] = [];
  let { wrong } = await untilWell(site);
  const startMs = machineNowMs();
  while (wrong === undefined && machineNowMs() - startMs < seconds * 1_000) {
    if (left.length === 0) left = shuffled(random, faults);
    const fault = left.pop();
    if (fault === undefined) break;
    const beganMs = machineNowMs();
    const { hits, hasHit, end } = await fault.begin(site, random);
    await sleep(fault.lastsMs ?? 2 * L_MS);
    const hasHitYet = await hasHit();
    await end();
    const endedMs = machineNowMs();
    const recovery = await untilWell(site);
    wrong = recovery.wrong;
    const instants = { beganMs, endedMs, wellMs: machineNowMs() };
    const episode = { fault, hits, hasHit: hasHitYet || (await hasHit()), ...instants };
    episodes.push(episode);
    print(tell(episode, recovery));
  }
  const troubles = wrong === undefined ? [] : [wrong];
  return { episodes, violations: [...troubles, ...episodes.flatMap(missed)] };
}

/** A fault that did not happen has shown nothing. */
function missed({ fault, hasHit, beganMs }: Episode): Violation[] {
  if (hasHit) return [];
  const sentence = `there is no sign of the fault "${fault.name}"`;
  return [{ label: NO_FAULT, atMs: beganMs, sentence }];
}

/** The time after a fault. */
interface Recovery {
  /** Undefined once all is well. */
  readonly wrong: Violation | undefined;
  /** The last that was not well yet. */
  readonly last: string;
}

/** Waits until every service trusts its memory and every kind of call has succeeded again. */
async function untilWell({ services, processes }: Site): Promise<Recovery> {
  for (const service of services) service.forget();
  const startMs = machineNowMs();
  for (let last = ""; ;) {
    const atMs = machineNowMs();
    const crash = processes.find((process) => process.crash !== undefined)?.crash;
    if (crash !== undefined) return { wrong: { label: "R9", atMs, sentence: crash }, last };
    const ill = services.filter(({ isWell }) => !isWell).map(({ name }) => `${name} is not fresh`);
    const succeeded = new Set(services.flatMap((service) => [...service.succeeded]));
    const missing = PROMPT.filter((kind) => !succeeded.has(kind));
    if (ill.length + missing.length === 0) return { wrong: undefined, last };
    last = [...ill, ...missing.map((kind) => `no ${kind} succeeds`)].join(", ");
    if (atMs - startMs > WELL_MS_MAX) {
      const sentence = `after ${WELL_MS_MAX} ms ${last}`;
      return { wrong: { label: "I15", atMs, sentence }, last };
    }
    await sleep(LOOK_MS);
  }
}

function tell({ fault, hits, endedMs, wellMs }: Episode, { last }: Recovery): string {
  const where = hits.map(({ name, pid }) => (pid === undefined ? name : `${name}, pid ${pid}`));
  const afterMs = (wellMs - endedMs).toFixed(0);
  const late = last === "" ? "" : `; last of all, ${last}`;
  return `${fault.name} (${where.join("; ")}): well after ${afterMs} ms${late}`;
}
