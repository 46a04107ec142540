import type { GhzReport } from "#server/cli/load/ghz.ts";
import { latencyOf } from "#server/cli/load/latencies.ts";
import { runLoad } from "#server/cli/load/run-load.ts";
import type { LoadTarget } from "#server/cli/load/seed-load.ts";

import { pathWithGhz } from "../../test/kit/process/ghz.ts";
import { endedChildrenUs, type Processes } from "../runner/cpu.ts";
import { measure, type Throughput, throughputFigures } from "../runner/rounds.ts";
import type { Bench, Figure } from "../runner/scenario.ts";
import { cost } from "../runner/statistics.ts";
import { roundSeconds } from "./instance.ts";

interface GhzRound extends Throughput {
  readonly p50: number;
  readonly p99: number;
}

/** Puts ghz on this process's PATH. Call it before measuring, because it may build ghz. */
export function provideGhz(): void {
  process.env["PATH"] = pathWithGhz();
}

/**
 * The ghz flags for a round's length. A quick round has a fixed number of calls, because a busy
 * machine may complete none in a short time.
 */
export function durationFlags(bench: Bench, round: { isWarmUp: boolean }): string[] {
  return bench.quick
    ? ["--duration=0s", "--total=100"]
    : [`--duration=${roundSeconds(bench, round)}s`];
}

/** Measures one run of ghz. Its own CPU time includes reading the data and writing the report. */
export async function measureGhz(
  processes: Processes,
  run: () => Promise<GhzReport>,
): Promise<GhzRound> {
  provideGhz();
  const beforeUs = endedChildrenUs();
  const { perSecond, cpuUs, count, calls } = await measure(processes, run);
  const ghzCpuUs =
    beforeUs === undefined ? {} : { ghz: ((endedChildrenUs() ?? NaN) - beforeUs) / count };
  return {
    perSecond,
    cpuUs: { ...cpuUs, ...ghzCpuUs },
    p50: latencyOf(calls, 50),
    p99: latencyOf(calls, 99),
  };
}

/** Measures one checked run of a seeded load that has one part. */
export async function ghzRound(
  instance: LoadTarget & { readonly processes: Processes },
  load: string,
  flags: readonly string[] = [],
): Promise<GhzRound> {
  return await measureGhz(instance.processes, async () => {
    const [report] = await runLoad(instance, load, { flags });
    if (report === undefined) throw new Error(`The workload ${load} produced no ghz report`);
    return report;
  });
}

/** The rate, the CPU times and the latencies of each side. */
export function ghzFigures(sides: Readonly<Record<string, readonly GhzRound[]>>): Figure[] {
  return Object.entries(sides).flatMap(([side, rounds]) => [
    ...throughputFigures({ [side]: rounds }),
    ...(["p50", "p99"] as const).map((p) =>
      cost(
        `${side}: ${p}`,
        "ms",
        rounds.map((round) => round[p]),
      ),
    ),
  ]);
}
