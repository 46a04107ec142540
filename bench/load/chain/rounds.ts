// Measures the latency and the CPU time of chains that run at the same time.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { type Processes, startCpuCount } from "../../runner/cpu.ts";
import type { Figure, Target } from "../../runner/scenario.ts";
import { cost, count, latency, median, ratio } from "../../runner/statistics.ts";
import { LABELS, type Variant } from "./guards.ts";
import type { Chain } from "./start.ts";
import type { Click } from "./users.ts";

/** CPU times in µs, by figure name. */
type CpuTimes = Readonly<Record<string, number>>;

export interface Round {
  readonly clicks: readonly Click[];
  readonly seconds: number;
  readonly cpuUs: CpuTimes;
}

const GENERATOR = "CPU of the load generator";
const IDLE_WINDOWS = 3;

function processesOf({ variant, pids, setup, redis }: Chain): Processes {
  return {
    [`${variant}: CPU of services`]: pids,
    ...(setup && { [`${variant}: CPU of server`]: setup.child.pid }),
    ...(redis && { [`${variant}: CPU of Redis`]: redis.pid }),
  };
}

export async function measureRound(
  chains: readonly Chain[],
  browse: () => Promise<Click[]>,
  others: Processes = {},
): Promise<Round> {
  const processes = Object.fromEntries(chains.flatMap((each) => Object.entries(processesOf(each))));
  const cpuSince = startCpuCount({ ...processes, ...others, [GENERATOR]: process.pid });
  const startMs = performance.now();
  const clicks = await browse();
  return { clicks, seconds: (performance.now() - startMs) / 1000, cpuUs: cpuSince() };
}

/**
 * Pauses for `seconds`, and returns the CPU time per second. It skips the start, in which earlier
 * work ends, and takes the median of several windows, because V8 compacts a heap that falls idle.
 */
export async function measureIdle(chains: readonly Chain[], seconds: number): Promise<CpuTimes> {
  const windowMs = (1000 * seconds) / (IDLE_WINDOWS + 1);
  await sleep(windowMs);
  const windows: Round[] = [];
  while (windows.length < IDLE_WINDOWS)
    windows.push(await measureRound(chains, () => sleep(windowMs, [])));
  return Object.fromEntries(
    Object.keys(windows[0]?.cpuUs ?? {}).map((name) => [
      name,
      median(windows.map((each) => (each.cpuUs[name] ?? NaN) / each.seconds)),
    ]),
  );
}

function latenciesOf(clicks: readonly Click[], variant: Variant): number[] {
  return clicks.filter((click) => click.variant === variant).map((click) => click.latencyMs);
}

/** A percentile of each variant's latency, and its excess over the variant without a check. */
export function latencyFigures(
  chains: readonly Chain[],
  rounds: readonly Pick<Round, "clicks">[],
  { percent, name = "latency" }: { readonly percent: number; readonly name?: string },
): Figure[] {
  function latencyOf(variant: Variant): Figure {
    const times = rounds.map(({ clicks }) => latenciesOf(clicks, variant));
    return latency(`${variant}: ${name}`, times, percent);
  }
  return [
    ...chains.map(({ variant }) => latencyOf(variant)),
    ...added(chains, `${name}, p${percent}`, latencyOf),
  ];
}

/** Divides Coatcheck's added median among `figures` by that of another variant. */
export function relativeLatency(
  figures: readonly Figure[],
  other: Variant,
  target: Target,
): Figure {
  function addedBy(variant: Variant): Figure {
    return figures.find(({ name }) => name === `${variant}: added latency, p50`) ?? assert.fail();
  }
  const theirs = addedBy(other);
  // A negative ratio would reach its target.
  const isComparable = theirs.samples.every((value) => value > 0);
  const name = `added latency relative to ${LABELS[other]}`;
  return ratio(name, [addedBy("coatcheck"), theirs], isComparable ? target : {});
}

/** The CPU time per click without the idle CPU, and the idle CPU of each variant's processes. */
export function cpuFigures(
  chains: readonly Chain[],
  rounds: readonly Round[],
  idleUs: CpuTimes,
): Figure[] {
  function sum(times: CpuTimes, names: readonly string[]): number {
    return names.reduce((total, name) => total + (times[name] ?? NaN), 0);
  }
  function perClick(name: string, names: readonly string[] = [name]): Figure {
    const samples = rounds.map(
      ({ clicks, seconds, cpuUs }) =>
        (sum(cpuUs, names) - seconds * sum(idleUs, names)) / (clicks.length / chains.length),
    );
    return cost(name, "µs", samples);
  }
  function namesOf(variant: Variant): string[] {
    return Object.keys(idleUs).filter((name) => name.startsWith(`${variant}: `));
  }
  return [
    ...Object.keys(idleUs).map((name) => perClick(name)),
    ...added(chains, "CPU of services", (variant) => perClick(`${variant}: CPU of services`)),
    ...added(chains, "CPU", (variant) => perClick(variant, namesOf(variant))),
    ...chains.map(({ variant }) => ({
      ...cost(`${variant}: idle CPU`, "ms/s", [sum(idleUs, namesOf(variant)) / 1000]),
      target: {},
    })),
  ];
}

/** The CPU time per second of each variant's Redis during the rounds, including its idle CPU. */
export function redisCpuFigures(chains: readonly Chain[], rounds: readonly Round[]): Figure[] {
  return chains
    .filter(({ redis }) => redis !== undefined)
    .map(({ variant }) => {
      const samples = rounds.map(
        ({ cpuUs, seconds }) => (cpuUs[`${variant}: CPU of Redis`] ?? NaN) / (1000 * seconds),
      );
      return cost(`${variant}: total CPU of Redis`, "ms/s", samples);
    });
}

/** The figures that show whether the machine could carry the load. */
export function loadFigures(rounds: readonly Round[]): Figure[] {
  return [
    failedClicks("Clicks that failed in the rounds", rounds),
    busyCores("Busy cores, for all variants together", rounds),
  ];
}

export function failedClicks(name: string, rounds: readonly Pick<Round, "clicks">[]): Figure {
  const failed = rounds.flatMap(({ clicks }) => clicks.filter(({ isServed }) => !isServed));
  return { ...count(name, failed.length), target: { atMost: 0 } };
}

function busyCores(name: string, rounds: readonly Round[]): Figure {
  const cores = rounds.map(
    ({ cpuUs, seconds }) => Object.values(cpuUs).reduce((sum, us) => sum + us) / (seconds * 1e6),
  );
  return { ...cost(name, "", cores), target: {} };
}

/** Subtracts the figure of the variant without a check from each other's, round by round. */
function added(
  chains: readonly Chain[],
  name: string,
  figureOf: (variant: Variant) => Figure,
): Figure[] {
  const base = figureOf("none").samples;
  return chains
    .filter(({ variant }) => variant !== "none")
    .map(({ variant }) => {
      const { unit, samples } = figureOf(variant);
      const differences = samples.map((value, round) => value - (base[round] ?? NaN));
      return cost(`${variant}: added ${name}`, unit, differences);
    });
}
