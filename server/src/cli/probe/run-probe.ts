import { InvalidArgumentError } from "@coatcheck/client";

import type { ListenAddress } from "../../base/address.ts";
import { systemClock } from "../../base/clock.ts";
import { silentLog } from "../../base/log.ts";
import { startMetricsServer } from "../../telemetry/metrics-server.ts";
import { ProbeMetrics } from "./probe-metrics.ts";
import { probe, type ProberOptions } from "./prober.ts";
import { describeRound, type Line, Summary } from "./report.ts";
import type { RoundResult } from "./round.ts";

interface RunOptions extends ProberOptions {
  /** The number of rounds after which the run ends. */
  readonly rounds: number;
  /** True to continue after a round that exceeds the bound. */
  readonly keepsGoing: boolean;
  /** The address for Prometheus metrics, or undefined to serve none. */
  readonly metricsListen: ListenAddress | undefined;
  readonly print: (...line: Line) => void;
}

/** Runs the probe until it finishes or is stopped, and returns the number of rounds per result. */
export async function runProbe(
  options: RunOptions,
  stop: AbortSignal,
): Promise<Readonly<Record<RoundResult, number>>> {
  const { metricsListen: listen, rounds, keepsGoing, print } = options;
  const probeMetrics = new ProbeMetrics(systemClock);
  const { metrics } = probeMetrics;
  const server = listen && (await startMetricsServer({ metrics, listen, log: silentLog }));
  const summary = new Summary();
  try {
    for await (const round of probe(options, stop)) {
      probeMetrics.add(round);
      summary.add(round);
      print(...describeRound(round, new Date(systemClock.wallMs())));
      if (summary.rounds >= rounds || (round.result === "exceeded" && !keepsGoing)) break;
    }
  } finally {
    await server?.close();
  }
  print(...summary.describe());
  return summary.results;
}

export function isInvalidOption(error: unknown): error is Error {
  return error instanceof InvalidArgumentError;
}
