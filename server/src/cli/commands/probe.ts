import { type Command, InvalidArgumentError, Option } from "commander";

import type { ListenAddress } from "../../base/address.ts";
import { durationArgument } from "../common/arguments.ts";
import type { ConnectionOptions } from "../common/credentials.ts";
import { CommandError, EXIT } from "../common/exit.ts";
import { listenArgument, untilStopped } from "../common/long-running.ts";
import type { Printer } from "../common/print.ts";

/** The options of `probe`. Durations are in ms. */
interface ProbeOptions {
  readonly tenant: string;
  readonly subject: string;
  readonly policy: string;
  readonly instances: number;
  readonly interval: number;
  readonly rounds?: number;
  readonly duration?: number;
  readonly maxStaleness?: number;
  readonly keepGoing?: boolean;
  readonly metrics?: ListenAddress;
}

interface ProbeSettings {
  readonly authorities: readonly ConnectionOptions[];
  readonly print: Printer;
}

/** The probe's client name, and its default tenant and subject prefix. */
const PROBE = "coatcheck-probe";
/** The maximum number of SDK processes in one probe. */
const INSTANCES_MAX = 32;
const INTERVAL_MIN_MS = 100;

export function addProbeCommand(program: Command, settings: () => ProbeSettings): void {
  program
    .command("probe")
    .option("--tenant <tenant>", "tenant in which to create and revoke test sessions", PROBE)
    .option(
      "--subject <name>",
      "prefix for the subjects of test sessions; concurrent probes need different prefixes",
      PROBE,
    )
    .option("--policy <policy>", "policy for test sessions", "default")
    .option(
      "--instances <count>",
      `number of SDK processes that cache each test session; at most ${INSTANCES_MAX}`,
      countUpTo(INSTANCES_MAX),
      3,
    )
    .addOption(
      new Option(
        "--interval <duration>",
        "time between rounds; each round creates and revokes one session",
      )
        .argParser(intervalArgument)
        .default(10_000, "10s"),
    )
    .option("--rounds <count>", "stop after this many rounds", countUpTo(Infinity))
    .option("--duration <duration>", "stop after this time, such as 10m", durationArgument)
    .option(
      "--max-staleness <duration>",
      "staleness bound to check against, instead of the authority's current bound",
      durationArgument,
    )
    .option("--keep-going", "continue after a round that exceeds the staleness bound")
    .option(
      "--metrics <address>",
      "port or host:port for Prometheus metrics; off by default",
      listenArgument,
    )
    .action(async (options: ProbeOptions) => {
      await probe(options, settings());
    });
}

async function probe(options: ProbeOptions, { authorities, print }: ProbeSettings): Promise<void> {
  const { readServiceKey, sdkOptions } = await import("../common/credentials.ts");
  // The key is read once for all targets, because it may come from a pipe.
  const serviceKey = readServiceKey();
  const services = authorities.map((authority) => ({
    ...sdkOptions(authority, serviceKey),
    tenantId: options.tenant,
    clientName: PROBE,
  }));
  const { isInvalidOption, runProbe } = await import("../probe/run-probe.ts");
  const run = {
    ...options,
    services,
    intervalMs: options.interval,
    maxStalenessMs: options.maxStaleness,
    rounds: options.rounds ?? Infinity,
    durationMs: options.duration ?? Infinity,
    keepsGoing: options.keepGoing === true,
    metricsListen: options.metrics,
    print: print.line.bind(print),
  };
  try {
    const results = await untilStopped(async (stop) => await runProbe(run, stop));
    const rounds = results.within + results.exceeded + results.unknown;
    if (results.exceeded > 0) {
      throw new CommandError(
        EXIT.failed,
        `A cache accepted a revoked session for longer than the staleness bound in ${results.exceeded} of ${rounds} rounds.`,
      );
    }
    if (results.within === 0) {
      throw new CommandError(
        EXIT.unavailable,
        "No round could be measured, so the staleness bound was not verified.",
      );
    }
  } catch (error) {
    if (!isInvalidOption(error)) throw error;
    throw new CommandError(EXIT.usage, error.message);
  }
}

function countUpTo(max: number): (text: string) => number {
  return (text) => {
    const count = /^\d{1,9}$/.test(text) ? Number(text) : NaN;
    if (count >= 1 && count <= max) return count;
    const range = max === Infinity ? "of at least 1" : `from 1 to ${max}`;
    throw new InvalidArgumentError(`It must be a whole number ${range}.`);
  };
}

function intervalArgument(text: string): number {
  const intervalMs = durationArgument(text);
  if (intervalMs >= INTERVAL_MIN_MS) return intervalMs;
  throw new InvalidArgumentError(`It must be ${INTERVAL_MIN_MS}ms or longer.`);
}
