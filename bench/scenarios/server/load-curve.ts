// The slowest revocations coincide with full garbage collections. Goodput can exceed the capacity,
// because calls that are read in batches cost less.

import { checkOutcomes, readCounts } from "#server/cli/load/outcomes.ts";

import { eventually } from "../../../test/kit/time/eventually.ts";
import { closedLoop } from "../../load/closed-loop.ts";
import {
  roundSeconds,
  seedHotSet,
  type BenchInstance,
  startInstance,
} from "../../load/instance.ts";
import { LeanConnection } from "../../load/lean-connection.ts";
import { openLoop } from "../../load/open-loop.ts";
import {
  countSuccesses,
  DEADLINE_MS,
  DEFAULT_LIMITS,
  latencies,
  peakMemoryMib,
  preparePriorityCalls,
  PRIORITY_CALLS_PER_SECOND,
} from "../../load/priority-calls.ts";
import { type Requests, validateRequests } from "../../load/requests.ts";
import { pinToCores } from "../../runner/cores.ts";
import { startCpuCount } from "../../runner/cpu.ts";
import { formatNumber } from "../../runner/report/format.ts";
import { interleave, measure, rateOf, type Throughput } from "../../runner/rounds.ts";
import type { Figure, Plot, Scenario } from "../../runner/scenario.ts";
import { median, percentile, ratio } from "../../runner/statistics.ts";

/** An offered load, as a multiple of the capacity, and the goodput that it must reach. */
interface Case {
  readonly load: number;
  readonly connections: number;
  readonly goodput?: number;
}

const CONNECTIONS = 32;
const ROUNDS = 5;
const PRIORITY_P99_MS = 250;

const CASES: Readonly<Record<string, Case>> = {
  "0.25 ×": { load: 0.25, connections: CONNECTIONS },
  "0.5 ×": { load: 0.5, connections: CONNECTIONS },
  "1 ×": { load: 1, connections: CONNECTIONS },
  "1.5 ×": { load: 1.5, connections: CONNECTIONS },
  "3 ×": { load: 3, connections: CONNECTIONS, goodput: 0.85 },
  "10 ×": { load: 10, connections: CONNECTIONS, goodput: 0.8 },
  "3 × on one connection": { load: 3, connections: 1 },
  "3 × on 200 connections": { load: 3, connections: 200, goodput: 0.8 },
  "3 × on 1,000 connections": { load: 3, connections: 1000, goodput: 0.8 },
};

const QUANTITIES = {
  goodput: { unit: "/s", better: "higher" },
  "goodput relative to capacity": { unit: "×", better: "higher" },
  "late or failed": { unit: "/s", better: "lower" },
  p50: { unit: "ms", better: "lower" },
  p99: { unit: "ms", better: "lower" },
  "revoke p99": { unit: "ms", better: "lower" },
  "Sync p99": { unit: "ms", better: "lower" },
  unanswered: { unit: "", better: "lower" },
  "server CPU for a call sent": { unit: "µs", better: "lower" },
} as const;

type Quantity = keyof typeof QUANTITIES;
type Step = Record<Quantity, number> & { readonly capacity: Throughput };
type Steps = Readonly<Record<string, readonly Step[]>>;

export const scenario: Scenario = {
  title: "Overload",
  question: "How do goodput and latency change as the load rises to ten times the capacity?",
  tables: [
    {
      heading: "Offered load, relative to capacity",
      rows: Object.fromEntries(Object.keys(CASES).map((name) => [name, name])),
      columns: {
        "Goodput per second": "at *: goodput",
        "Late or failed per second": "at *: late or failed",
        "Validation p99": "at *: p99",
        "Revocation p99": "at *: revoke p99",
        "Sync p99": "at *: Sync p99",
      },
    },
  ],
  async run(bench) {
    const instance = await startInstance(bench, { limits: bench.quick ? {} : DEFAULT_LIMITS });
    const { server, Redis } = instance.processes;
    const cores = pinToCores({ "the authority": server }, { "the generator": process.pid, Redis });
    const requests = validateRequests(await seedHotSet(bench, instance));
    async function measureCapacity(seconds: number): Promise<Throughput> {
      const sendPriorityCalls = await preparePriorityCalls(instance, seconds);
      // The stream limits may still be low from the previous load.
      const load = { requests, concurrency: 256, seconds };
      const [capacity] = await Promise.all([
        measure({}, () => closedLoop(instance.address, load)),
        sendPriorityCalls(),
      ]);
      return capacity;
    }
    await measureCapacity(roundSeconds(bench, { isWarmUp: true }));
    const atCapacityMib = peakMemoryMib(server);
    const cases = Object.entries(CASES).filter(([name]) => !bench.quick || name === "3 ×");
    const sides = cases.map(([name, { load, connections, goodput }]) => {
      async function side({ isWarmUp }: { isWarmUp: boolean }): Promise<Step> {
        // A full garbage collection comes every few seconds, and both phases must include one.
        const seconds = bench.quick || isWarmUp ? 0.3 : goodput === undefined ? 1.5 : 6;
        const capacity = await measureCapacity((seconds * 2) / 3);
        return await runStep(instance, { requests, capacity, load, connections, seconds });
      }
      return [name, side] as const;
    });
    const steps = await interleave(bench, ROUNDS, Object.fromEntries(sides));
    return {
      figures: [
        ...targetFigures(steps),
        ratio(
          "Peak memory under overload, relative to the peak at capacity",
          [memory("under overload", peakMemoryMib(server)), memory("at capacity", atCapacityMib)],
          { atMost: 2 },
        ),
        memory("under overload", peakMemoryMib(server)),
        rateOf(
          "capacity",
          Object.values(steps).flatMap((rounds) => rounds.map(({ capacity }) => capacity)),
        ),
        ...Object.keys(steps).flatMap((name) =>
          (Object.keys(QUANTITIES) as Quantity[]).map((each) => figureOf(steps, name, each)),
        ),
      ],
      plots: [
        plot(steps, "Goodput by offered load", {
          y: { title: "Goodput, relative to capacity" },
          lines: { "Completed within 1 s": "goodput relative to capacity" },
        }),
        plot(steps, "Latency by offered load", {
          y: { title: "Latency (ms)", log: true },
          lines: {
            "Validation p50": "p50",
            "Validation p99": "p99",
            "Revocation p99": "revoke p99",
          },
        }),
      ],
      notes: [
        `The capacity is the rate of unary validations with 256 calls in flight on four connections, measured just before each load. The lean load generator then offers validations at a fixed rate, on ${CONNECTIONS} connections unless a row says otherwise. During both, it also sends ${PRIORITY_CALLS_PER_SECOND} revocations and ${PRIORITY_CALLS_PER_SECOND} Sync requests per second, each on a connection of their own. The instance has its default limits. ${cores}`,
        `Goodput counts the validations that succeed within ${formatNumber(DEADLINE_MS)} ms of their scheduled start. The generator drops a call that finds no free HTTP/2 stream on its connection, and never retries or cancels a call. Rates are measured over the last two thirds of each load. Latencies include every call that was sent, even if it failed.`,
      ],
    };
  },
};

function figureOf(steps: Steps, name: string, quantity: Quantity): Figure {
  const samples = (steps[name] ?? []).map((round) => round[quantity]);
  return { name: `at ${name}: ${quantity}`, ...QUANTITIES[quantity], samples };
}

function targetFigures(steps: Steps): Figure[] {
  const goodputs = Object.keys(steps).flatMap((name) => {
    const atLeast = CASES[name]?.goodput;
    const figure = figureOf(steps, name, "goodput relative to capacity");
    const title = `Goodput at a load of ${name}, relative to capacity`;
    return atLeast === undefined ? [] : [{ ...figure, name: title, target: { atLeast } }];
  });
  const all = Object.values(steps).flat();
  return [
    ...goodputs,
    {
      name: "Revocations and Sync requests not answered in time, in all loads and rounds",
      ...QUANTITIES.unanswered,
      samples: [all.reduce((sum, { unanswered }) => sum + unanswered, 0)],
      target: { atMost: 0 },
    },
    ...Object.entries({ Revocation: "revoke p99", Sync: "Sync p99" } as const).map(
      ([call, quantity]) => ({
        ...figureOf(steps, "3 ×", quantity),
        name: `${call} p99 at a load of 3 ×`,
        target: { atMost: PRIORITY_P99_MS },
      }),
    ),
  ];
}

function memory(when: string, mib: number): Figure {
  return { name: `peak memory ${when}`, unit: "MiB", better: "lower", samples: [mib] };
}

function plot(
  steps: Steps,
  title: string,
  { y, lines }: { readonly y: Plot["y"]; readonly lines: Readonly<Record<string, Quantity>> },
): Plot {
  const curve = Object.entries(CASES).filter(
    ([name, { connections }]) => connections === CONNECTIONS && name in steps,
  );
  const points = Object.entries(lines).flatMap(([series, quantity]) =>
    curve.map(([name, { load }]) => ({
      series,
      x: load,
      y: median(figureOf(steps, name, quantity).samples),
    })),
  );
  return { title, x: { title: "Offered load, relative to capacity" }, y, points };
}

interface StepOptions extends Case {
  readonly requests: Requests;
  readonly capacity: Throughput;
  readonly seconds: number;
}

async function runStep(instance: BenchInstance, options: StepOptions): Promise<Step> {
  const { address, connection } = instance;
  const { requests, capacity, seconds } = options;
  const sendPriorityCalls = await preparePriorityCalls(instance, seconds);
  const before = await readCounts([connection]);
  const connections: LeanConnection[] = [];
  // Connect one at a time, so that the listener's backlog cannot overflow.
  while (connections.length < options.connections) {
    const next = new LeanConnection(address, requests.path, DEADLINE_MS);
    connections.push(next);
    await next.ready;
  }
  const cpuSince = startCpuCount(instance.processes);
  const [calls, priority] = await Promise.all([
    openLoop(connections, { requests, perSecond: options.load * capacity.perSecond, seconds }),
    sendPriorityCalls(),
  ]);
  const { server: serverUs = NaN } = cpuSince();
  for (const each of connections) each.close();

  const expected = { VALID: countSuccesses(calls), events: priority["revocations answered"] };
  const after = await eventually(async () => await readCounts([connection]));
  checkOutcomes({ before, after, expected, hasFailures: true });

  const steadySeconds = (seconds * 2) / 3;
  const steady = calls.filter(
    ({ endMs }) => endMs / 1000 >= seconds - steadySeconds && endMs / 1000 < seconds,
  );
  const goodput = countSuccesses(steady, DEADLINE_MS) / steadySeconds;
  const sent = latencies(calls);
  return {
    ...priority,
    capacity,
    goodput,
    "goodput relative to capacity": goodput / capacity.perSecond,
    "late or failed": latencies(steady).length / steadySeconds - goodput,
    p50: percentile(sent, 50),
    p99: percentile(sent, 99),
    "server CPU for a call sent": serverUs / sent.length,
  };
}
