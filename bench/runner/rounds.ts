import { type Processes, startCpuCount } from "./cpu.ts";
import type { Bench, Figure } from "./scenario.ts";

/**
 * A side is one of the configurations that a scenario compares.
 * Runs each side once to warm it up, then all in turn, and returns each side's results by round.
 * Every other round goes backwards, so that a drift favours no side. A quick run has one round
 * and no warm-up.
 */
export async function interleave<Name extends string, Result>(
  bench: Bench,
  rounds: number,
  sides: Readonly<Record<Name, (round: { isWarmUp: boolean }) => Result | Promise<Result>>>,
): Promise<Record<Name, Result[]>> {
  const names = Object.keys(sides) as Name[];
  const results = {} as Record<Name, Result[]>;
  for (const name of names) results[name] = [];
  const [first, last] = bench.quick ? [1, 1] : [0, rounds];
  for (let round = first; round <= last; round += 1) {
    const isWarmUp = round === 0;
    for (const name of round % 2 === 1 ? names : names.toReversed()) {
      bench.progress(`${isWarmUp ? "warm-up" : `round ${round} of ${last}`}: ${name}`);
      const result = await sides[name]({ isWarmUp });
      if (!isWarmUp) results[name].push(result);
    }
  }
  return results;
}

interface Work {
  readonly count: number;
  /** The time that it took. @default the time of the whole call */
  readonly seconds?: number;
}

/** The rate of one round, and each process's CPU time for one operation. */
export interface Throughput {
  readonly perSecond: number;
  readonly cpuUs: Readonly<Record<string, number>>;
}

/** Adds the throughput to the result of `work`. CPU times of other processes have 10 ms steps. */
export async function measure<Result extends Work>(
  processes: Processes,
  work: () => Result | Promise<Result>,
): Promise<Result & Throughput> {
  const cpuSince = startCpuCount(processes);
  const startMs = performance.now();
  const result = await work();
  const seconds = result.seconds ?? (performance.now() - startMs) / 1000;
  const each = Object.entries(cpuSince()).map(([name, us]) => [name, us / result.count] as const);
  return { ...result, perSecond: result.count / seconds, cpuUs: Object.fromEntries(each) };
}

export function rateOf(side: string, rounds: readonly Throughput[]): Figure {
  return { name: side, unit: "/s", better: "higher", samples: rounds.map((r) => r.perSecond) };
}

/** The CPU time of one of a side's processes, for one operation. */
export function cpuOf(side: string, rounds: readonly Throughput[], process: string): Figure {
  const samples = rounds.map(({ cpuUs }) => cpuUs[process] ?? NaN);
  return { name: `${side}: CPU of ${process}`, unit: "µs", better: "lower", samples };
}

/** The rate of each side, followed by the CPU times of its processes. */
export function throughputFigures(
  sides: Readonly<Record<string, readonly Throughput[]>>,
): Figure[] {
  return Object.entries(sides).flatMap(([side, rounds]) => [
    rateOf(side, rounds),
    ...Object.keys(rounds[0]?.cpuUs ?? {}).map((process) => cpuOf(side, rounds, process)),
  ]);
}

type Sides<Name extends string> = Readonly<Record<Name, readonly Throughput[]>>;

/** The rates of two sides, for a ratio. */
export function rates<Name extends string>(
  sides: Sides<Name>,
  numerator: NoInfer<Name>,
  denominator: NoInfer<Name>,
): [Figure, Figure] {
  return [rateOf(numerator, sides[numerator]), rateOf(denominator, sides[denominator])];
}

/** The CPU times of the process `server` of two sides, for a ratio. */
export function serverTimes<Name extends string>(
  sides: Sides<Name>,
  numerator: NoInfer<Name>,
  denominator: NoInfer<Name>,
): [Figure, Figure] {
  return [
    cpuOf(numerator, sides[numerator], "server"),
    cpuOf(denominator, sides[denominator], "server"),
  ];
}
