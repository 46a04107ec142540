import { setTimeout as sleep } from "node:timers/promises";

import { machineNowMs } from "#server/base/clock.ts";

import { print } from "../../kit/process/print.ts";
import { seededRandom } from "../../kit/random/seeded-random.ts";
import type { Violation } from "./checks/violation.ts";
import { L_MS, type SystemUnderTest } from "./deployment/deployment.ts";
import type { Episode } from "./faults/fault.ts";
import type { KeyRemovals } from "./faults/key-removals.ts";
import { OPERATIONS } from "./history.ts";
import { type Plan, scheduleKeepingCaches } from "./schedule.ts";

/** Generous, so that a busy machine does not cause a violation. */
const RECOVERY_TIMEOUT_MS = 120_000;
const POLL_MS = 10;
/** A check of the members scrapes the metrics of every instance. */
const MEMBERS_POLL_MS = 250;

/**
 * The calls that must succeed after a fault. EVERYWHERE is excluded because it waits for seconds.
 */
const REQUIRED_CALLS = [...OPERATIONS, "validate" as const].filter(
  (kind) => kind !== "revoke-everywhere",
);

/** Replaces the invariant's label if a fault did not take effect. */
export const NO_FAULT = "no-fault";

interface InjectionResult {
  readonly episodes: readonly Episode[];
  readonly violations: readonly Violation[];
}

/** Injects one fault after another. Stops early if a process crashes or recovery fails. */
export async function injectFaults(
  system: SystemUnderTest,
  plan: Plan,
  removeKeys?: () => KeyRemovals,
): Promise<InjectionResult> {
  const random = seededRandom(plan.seed);
  const episodes: Episode[] = [];
  let { violation } = await waitForRecovery(system);
  const startMs = machineNowMs();
  const removals = removeKeys?.();
  const faults = scheduleKeepingCaches(
    plan,
    () => machineNowMs() - startMs,
    () => removals?.mustKeepCaches === true,
  );
  for (const fault of faults) {
    if (violation !== undefined) break;
    const beganMs = machineNowMs();
    const { hits, hasHit, end } = await fault.begin(system, random);
    await sleep(fault.lastsMs ?? 2 * L_MS);
    const outage = fault.isTolerated === true ? await waitForService(system) : undefined;
    const hasHitYet = await hasHit();
    await end();
    const endedMs = machineNowMs();
    const recovery = await waitForRecovery(system);
    violation = outage?.violation ?? recovery.violation;
    const instants = { beganMs, endedMs, wellMs: machineNowMs() };
    const episode = { fault, hits, hasHit: hasHitYet || (await hasHit()), ...instants };
    episodes.push(episode);
    print(formatEpisode(episode, recovery));
  }
  const runViolations = violation === undefined ? [] : [violation];
  const sentence = await removals?.stop();
  if (sentence !== undefined)
    runViolations.push({ label: NO_FAULT, atMs: machineNowMs(), sentence });
  return { episodes, violations: [...runViolations, ...episodes.flatMap(checkEffect)] };
}

/** A fault that did not take effect has tested nothing. */
function checkEffect({ fault, hasHit, beganMs }: Episode): Violation[] {
  if (hasHit) return [];
  const sentence = `there is no sign of the fault "${fault.name}"`;
  return [{ label: NO_FAULT, atMs: beganMs, sentence }];
}

interface Recovery {
  /** Undefined if the system recovered. */
  readonly violation: Violation | undefined;
  /** The last symptoms to clear. */
  readonly lastSymptoms: string;
}

/** Waits until no member of the deployment is missing, and then for the service. */
async function waitForRecovery(system: SystemUnderTest): Promise<Recovery> {
  const startMs = machineNowMs();
  for (;;) {
    const lastSymptoms = (await system.missingMembers()).join(", ");
    const hasCrashed = system.processes.some(({ crash }) => crash !== undefined);
    if (lastSymptoms === "" || hasCrashed) return await waitForService(system);
    if (machineNowMs() - startMs > RECOVERY_TIMEOUT_MS) return timedOut(lastSymptoms);
    await sleep(MEMBERS_POLL_MS);
  }
}

function timedOut(lastSymptoms: string): Recovery {
  const sentence = `after ${RECOVERY_TIMEOUT_MS} ms ${lastSymptoms}`;
  return { violation: { label: "I15", atMs: machineNowMs(), sentence }, lastSymptoms };
}

/** Waits until every cache is fresh and every kind of call has succeeded again. */
async function waitForService({ services, processes }: SystemUnderTest): Promise<Recovery> {
  for (const service of services) service.clearReports();
  const startMs = machineNowMs();
  for (let lastSymptoms = ""; ;) {
    const atMs = machineNowMs();
    const crash = processes.find((process) => process.crash !== undefined)?.crash;
    if (crash !== undefined)
      return { violation: { label: "R9", atMs, sentence: crash }, lastSymptoms };
    const unhealthy = services
      .filter(({ isHealthy }) => !isHealthy)
      .map(({ name }) => `${name} is not fresh`);
    const succeeded = new Set(services.flatMap((service) => [...service.succeeded]));
    const missing = REQUIRED_CALLS.filter((kind) => !succeeded.has(kind));
    if (unhealthy.length + missing.length === 0) return { violation: undefined, lastSymptoms };
    lastSymptoms = [...unhealthy, ...missing.map((kind) => `no ${kind} succeeds`)].join(", ");
    if (atMs - startMs > RECOVERY_TIMEOUT_MS) return timedOut(lastSymptoms);
    await sleep(POLL_MS);
  }
}

function formatEpisode(
  { fault, hits, endedMs, wellMs }: Episode,
  { lastSymptoms }: Recovery,
): string {
  const targets = hits.map(({ name, pid }) => (pid === undefined ? name : `${name}, pid ${pid}`));
  const afterMs = (wellMs - endedMs).toFixed(0);
  const suffix = lastSymptoms === "" ? "" : `; last symptom: ${lastSymptoms}`;
  return `${fault.name} (${targets.join("; ")}): recovered after ${afterMs} ms${suffix}`;
}
