import { runGhz } from "#server/cli/load/ghz.ts";
import { seedLoad } from "#server/cli/load/seed-load.ts";

import { ghzRound, provideGhz } from "../../load/ghz-rounds.ts";
import { seedHotSet, type BenchInstance, startInstance } from "../../load/instance.ts";
import {
  DEADLINE_MS,
  DEFAULT_LIMITS,
  preparePriorityCalls,
  PRIORITY_CALLS_PER_SECOND,
} from "../../load/priority-calls.ts";
import { openSdk } from "../../load/sdk.ts";
import { pinToCores } from "../../runner/cores.ts";
import { interleave } from "../../runner/rounds.ts";
import type { Figure, Scenario } from "../../runner/scenario.ts";
import { count } from "../../runner/statistics.ts";

const LOAD = "validate-hot";
const CONNECTIONS = 32;
const WORKERS = 512;
const ROUNDS = 3;
const SDKS = 10;
const GOODPUT_WITH_TARGET = "A fixed rate of 1.5 × capacity: goodput";

/** The ghz flags of each case, given the instance's capacity. */
const CASES: Readonly<Record<string, (capacity: number) => string[]>> = {
  [`${WORKERS} workers`]: () => [`--concurrency=${WORKERS}`, `--connections=${CONNECTIONS}`],
  [`${WORKERS} workers on 200 connections`]: () => [
    `--concurrency=${WORKERS}`,
    "--connections=200",
  ],
  "A fixed rate of 1.5 × capacity": (capacity) => atRate(1.5 * capacity),
  "A fixed rate of 3 × capacity": (capacity) => atRate(3 * capacity),
};

const QUANTITIES = {
  offered: { unit: "×", better: "higher" },
  goodput: { unit: "×", better: "higher" },
  "revoke p99": { unit: "ms", better: "lower" },
  "Sync p99": { unit: "ms", better: "lower" },
  unanswered: { unit: "", better: "lower" },
} as const;

type Quantity = keyof typeof QUANTITIES;

export const scenario: Scenario = {
  title: "Overload under ghz",
  question: "What happens under overload if the client queues the calls that find no free stream?",
  tables: [
    {
      heading: "Load",
      rows: Object.fromEntries(Object.keys(CASES).map((name) => [name, name])),
      columns: {
        "Offered, relative to capacity": "*: offered",
        "Goodput, relative to capacity": "*: goodput",
        "Revocation p99": "*: revoke p99",
        "Sync p99": "*: Sync p99",
        "Revocations and Syncs not answered in time": "*: unanswered",
      },
    },
  ],
  async run(bench) {
    provideGhz();
    const limits = bench.quick ? {} : DEFAULT_LIMITS;
    const instance = await startInstance(bench, { limits, nodeArgs: ["--jitless"] });
    const { server, Redis } = instance.processes;
    const cores = pinToCores({ "the authority": server }, { ghz: process.pid, Redis });
    const [config = ""] = await seedLoad(instance, LOAD, {
      sessions: await seedHotSet(bench, instance),
    });
    const sdks = await Promise.all(Array.from({ length: SDKS }, () => openSdk(instance.address)));
    for (const sdk of sdks) bench.defer(() => sdk.close());
    const sides = Object.entries(CASES).map(([name, flagsAt]) => {
      async function side({ isWarmUp }: { isWarmUp: boolean }): Promise<Record<Quantity, number>> {
        const seconds = bench.quick || isWarmUp ? 1 : 6;
        const { perSecond } = await ghzRound(instance, LOAD, [
          `--duration=${Math.min(2, seconds)}s`,
        ]);
        return await overload(instance, flagsAt(perSecond), {
          config,
          capacity: perSecond,
          seconds,
        });
      }
      return [name, side] as const;
    });
    const rounds = await interleave(bench, ROUNDS, Object.fromEntries(sides));
    const unanswered = Object.values(rounds)
      .flat()
      .reduce((sum, round) => sum + round.unanswered, 0);
    const failures = sdks.reduce((sum, sdk) => sum + sdk.status().counters.syncFailures, 0);
    return {
      figures: [
        {
          ...count("Revocations and Syncs not answered under ghz, in all rounds", unanswered),
          target: { atMost: 0 },
        },
        { ...count("Failed Syncs of SDK clients under ghz", failures), target: { atMost: 0 } },
        ...Object.entries(rounds).flatMap(([name, results]) =>
          (Object.keys(QUANTITIES) as Quantity[]).map((quantity): Figure => {
            const samples = results.map((result) => result[quantity]);
            const figure = { name: `${name}: ${quantity}`, ...QUANTITIES[quantity], samples };
            return figure.name === GOODPUT_WITH_TARGET
              ? { ...figure, target: { atLeast: 0.6 } }
              : figure;
          }),
        ),
      ],
      notes: [
        `ghz needs about as much CPU for a call as the authority, so it cannot overload an instance from one core. The instance is therefore slowed down with Node's \`--jitless\`. Its capacity is the rate that ghz reaches with 50 workers just before each load. ${cores}`,
        `ghz uses ${CONNECTIONS} connections unless a row says otherwise, and a deadline of ${DEADLINE_MS / 1000} s, which includes a call's wait for a free stream. Goodput is measured over the last two thirds of the load. The lean generator sends ${PRIORITY_CALLS_PER_SECOND} revocations and ${PRIORITY_CALLS_PER_SECOND} Sync requests per second meanwhile, each on a connection of their own. ${SDKS} idle SDK clients renew their leases over streams throughout, including the warm-up.`,
      ],
    };
  },
};

function atRate(perSecond: number): string[] {
  const senders = [`--concurrency=${CONNECTIONS}`, `--connections=${CONNECTIONS}`];
  return [...senders, "--async", `--rps=${Math.round(perSecond)}`];
}

async function overload(
  instance: BenchInstance,
  flags: readonly string[],
  { config, capacity, seconds }: Readonly<{ config: string; capacity: number; seconds: number }>,
): Promise<Record<Quantity, number>> {
  const sendPriorityCalls = await preparePriorityCalls(instance, seconds);
  const [{ calls }, priority] = await Promise.all([
    runGhz(config, [
      ...flags,
      `--timeout=${DEADLINE_MS}ms`,
      `--duration=${seconds}s`,
      "--count-errors",
    ]),
    sendPriorityCalls(),
  ]);
  const beginMs = calls.reduce((least, { startMs }) => Math.min(least, startMs), Infinity);
  const steady = calls.filter(({ startMs, latencyMs }) => {
    const endSeconds = (startMs + latencyMs - beginMs) / 1000;
    return endSeconds >= seconds / 3 && endSeconds < seconds;
  });
  const succeeded = steady.filter(({ isOk }) => isOk);
  const callsAtCapacity = (capacity * seconds * 2) / 3;
  return {
    ...priority,
    offered: steady.length / callsAtCapacity,
    goodput: succeeded.length / callsAtCapacity,
  };
}
