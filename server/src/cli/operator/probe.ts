import { type Command, InvalidArgumentError, Option } from "commander";

import type { ListenAddress } from "../../base/listen-address.js";
import { type ConnectionOptions, readSecurity, readServiceKey } from "./connection.js";
import { CommandError, EXIT } from "./exit.js";
import { durationArgument } from "./incident.js";
import { listenArgument, untilStopped } from "./long-running.js";
import type { Printer } from "./print.js";

/** Durations in ms. */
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

/** The authorities to measure, and the printer. */
interface ProbeSettings {
  readonly authorities: readonly ConnectionOptions[];
  readonly print: Printer;
}

/** The name of the probe, of its tenant and of its subject. */
const PROBE = "coatcheck-probe";
/** The instances of one probe: each is a process. */
const INSTANCES_MAX = 32;
const INTERVAL_MIN_MS = 100;

/** Adds `probe`: the promise, measured. */
export function addProbeCommand(program: Command, settings: () => ProbeSettings): void {
  program
    .command("probe")
    .description(
      "measure how long revoked sessions are accepted from memory; fails above the bound",
    )
    .option("--tenant <tenant>", "whose sessions it creates and revokes", PROBE)
    .option("--subject <name>", "the beginning of their subjects; each probe needs its own", PROBE)
    .option("--policy <policy>", "the policy of these sessions", "default")
    .option(
      "--instances <count>",
      "processes that hold a session in memory",
      countUpTo(INSTANCES_MAX),
      3,
    )
    .addOption(
      new Option("--interval <duration>", "from one revocation to the next")
        .argParser(intervalArgument)
        .default(10_000, "10s"),
    )
    .option("--rounds <count>", "end after so many revocations", countUpTo(Infinity))
    .option("--duration <duration>", "end after this time", durationArgument)
    .option("--max-staleness <duration>", "the bound, if not the authority's", durationArgument)
    .option("--keep-going", "go on after a revocation above the bound")
    .option(
      "--metrics <address>",
      "serve metrics for Prometheus: a port, or host:port",
      listenArgument,
    )
    .action(async (options: ProbeOptions) => {
      await probe(options, settings());
    });
}

async function probe(options: ProbeOptions, { authorities, print }: ProbeSettings): Promise<void> {
  const serviceKey = readServiceKey();
  const services = authorities.map((authority) => ({
    target: authority.target,
    credentials: readSecurity(authority),
    ...(serviceKey === undefined ? {} : { serviceKey }),
    tenantId: options.tenant,
    clientName: PROBE,
  }));
  // The SDK is loaded for this command alone.
  const { isWrongOption, runProbe } = await import("../probe/run-probe.js");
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
    if (results.exceeded > 0) {
      throw new CommandError(
        EXIT.failed,
        "A revoked session was accepted for longer than the bound",
      );
    }
    if (results.within === 0) {
      throw new CommandError(EXIT.unavailable, "Cannot tell: no round could be measured");
    }
  } catch (error) {
    if (!isWrongOption(error)) throw error;
    throw new CommandError(EXIT.usage, error.message);
  }
}

function countUpTo(most: number): (text: string) => number {
  return (text) => {
    const count = /^\d{1,9}$/.test(text) ? Number(text) : NaN;
    if (count >= 1 && count <= most) return count;
    const upTo = most === Infinity ? "on" : `to ${most}`;
    throw new InvalidArgumentError(`It must be a whole number from 1 ${upTo}.`);
  };
}

function intervalArgument(text: string): number {
  const intervalMs = durationArgument(text);
  if (intervalMs >= INTERVAL_MIN_MS) return intervalMs;
  throw new InvalidArgumentError(`It must be ${INTERVAL_MIN_MS}ms or longer.`);
}
