import { eventually } from "../../../fixtures/eventually.js";
import { startCpuCount } from "../../core/cpu.js";
import { interleave, rateOf, throughputFigures } from "../../core/rounds.js";
import type { Figure, Plot, Scenario } from "../../core/scenario.js";
import { seedSessions } from "../../core/seed.js";
import { median, percentile, ratio } from "../../core/statistics.js";
import { checkOutcomes, readCounts } from "../../ghz/outcomes.js";
import { leanRound } from "../../load/closed-loop.js";
import { LeanConnection } from "../../load/lean-connection.js";
import { type Offered, openLoop } from "../../load/open-loop.js";
import { revokeRequests, validateRequests } from "../../load/requests.js";
import { roundSeconds, seedHotSet, type Stage, startStage } from "../../load/stage.js";
import { formatNumber } from "../../report/format.js";

/** The offered loads, as multiples of the capacity. */
const LOADS = [0.1, 0.25, 0.5, 0.75, 1, 1.5, 3];
/** A response that arrives after the SDK's deadline does not count as goodput. */
const DEADLINE_MS = 1_000;
/** With 256 streams each, these connections carry twice as many calls as `calls_in_flight_max`. */
const CONNECTIONS = 32;
/** On one connection, the HTTP/2 stream limit keeps the excess calls in the client. */
const NARROW = "3 × on one connection";
const REVOCATIONS_PER_SECOND = 50;
const ROUNDS = 3;
const SHIPPED_LIMITS = { store_wait_max: undefined, event_loop_delay_max: undefined };

const QUANTITIES = {
  goodput: { unit: "calls/s", better: "higher" },
  late: { unit: "calls/s", better: "lower" },
  failed: { unit: "calls/s", better: "lower" },
  unsent: { unit: "calls/s", better: "lower" },
  p50: { unit: "ms", better: "lower" },
  p99: { unit: "ms", better: "lower" },
  "revoke p99": { unit: "ms", better: "lower" },
  "revoked within 100 ms": { unit: "%", better: "higher" },
  "revoked at all": { unit: "%", better: "higher" },
  "server CPU for a call sent": { unit: "µs", better: "lower" },
} as const;

const LEGENDS = {
  goodput: "Completed within 1 s (goodput)",
  late: "Completed late",
  failed: "Failed",
  unsent: "Not sent",
  p50: "Validation p50",
  p99: "Validation p99",
  "revoke p99": "Revocation p99",
} as const;

type Quantity = keyof typeof QUANTITIES;
type Step = Record<Quantity, number>;

export const scenario: Scenario = {
  title: "Overload",
  question:
    "How do latency and useful throughput change as the load rises to three times the capacity?",
  tables: [
    {
      heading: "Measurement",
      rows: {
        capacity: "Capacity",
      },
      columns: {
        "Validations per second": "*",
      },
    },
    {
      heading: "Offered load, relative to capacity",
      rows: {
        "0.25 ×": "0.25 ×",
        "0.5 ×": "0.5 ×",
        "0.75 ×": "0.75 ×",
        "1 ×": "1 ×",
        "1.5 ×": "1.5 ×",
        "3 ×": "3 ×",
        "3 × on one connection": "3 × on one connection",
      },
      columns: {
        "Goodput per second": "at *: goodput",
        "Validation p99": "at *: p99",
        "Revocation p99": "at *: revoke p99",
        "Revocations that succeeded": "at *: revoked at all",
      },
    },
  ],
  async run(bench) {
    const stage = await startStage(bench, { limits: bench.quick ? {} : SHIPPED_LIMITS });
    const requests = validateRequests(await seedHotSet(bench, stage));
    const closed = await interleave(bench, ROUNDS, {
      capacity: async (round) =>
        await leanRound([stage], {
          requests,
          concurrency: 256,
          seconds: roundSeconds(bench, round),
        }),
    });
    const capacity = rateOf("capacity", closed.capacity);
    const loads = bench.quick ? [3] : LOADS;
    function side(load: number, connections = CONNECTIONS) {
      // Queues need some seconds to fill.
      const fullSeconds = load < 1 ? 2 : 4;
      const perSecond = load * median(capacity.samples);
      return async ({ isWarmUp }: { isWarmUp: boolean }) => {
        const seconds = bench.quick || isWarmUp ? 0.3 : fullSeconds;
        return await runStep(stage, { requests, perSecond, seconds }, connections);
      };
    }
    const steps = await interleave<string, Step>(bench, ROUNDS, {
      [NARROW]: side(3, 1),
      ...Object.fromEntries(loads.map((load) => [`${load} ×`, side(load)])),
    });

    function figure(step: string, quantity: Quantity): Figure {
      const samples = (steps[step] ?? []).map((round) => round[quantity]);
      return { name: `at ${step}: ${quantity}`, ...QUANTITIES[quantity], samples };
    }
    function plot(title: string, y: Plot["y"], lines: readonly (keyof typeof LEGENDS)[]): Plot {
      const points = lines.flatMap((line) =>
        loads.map((x) => ({ series: LEGENDS[line], x, y: median(figure(`${x} ×`, line).samples) })),
      );
      return { title, x: { title: "Offered load, relative to capacity" }, y, points };
    }
    return {
      figures: [
        ratio(
          "Goodput at a load of 3 ×, relative to capacity",
          [figure("3 ×", "goodput"), capacity],
          {},
        ),
        ratio(
          `Goodput at a load of ${NARROW}, relative to capacity`,
          [figure(NARROW, "goodput"), capacity],
          {},
        ),
        ...throughputFigures(closed),
        ...Object.keys(steps).flatMap((step) =>
          (Object.keys(QUANTITIES) as Quantity[]).map((each) => figure(step, each)),
        ),
      ],
      plots: [
        plot("Latency by offered load", { title: "Latency (ms)", log: true }, [
          "p50",
          "p99",
          "revoke p99",
        ]),
        plot("Outcome of validations by offered load", { title: "Calls per second" }, [
          "goodput",
          "late",
          "failed",
          "unsent",
        ]),
      ],
      notes: [
        `The capacity is the validation rate with 256 calls in flight. The lean load generator then offers validations at fixed rates on ${CONNECTIONS} connections, and ${REVOCATIONS_PER_SECOND} revocations per second on another connection. The instance has its default limits. The generator never retries or cancels a call.`,
        `Goodput counts the validations that succeed within ${formatNumber(DEADLINE_MS)} ms of their scheduled start. A call is not sent if all 256 streams of its connection are in use. Rates are measured over the last two thirds of each load level. Latencies include every call that was sent, even if it failed.`,
      ],
    };
  },
};

async function runStep(
  stage: Stage,
  load: Parameters<typeof openLoop>[1],
  connections: number,
): Promise<Step> {
  const { address, connection } = stage;
  const { seconds } = load;
  const doomed = Math.ceil(REVOCATIONS_PER_SECOND * seconds);
  // After an overload, creations are the last calls that the instance admits again.
  const requests = revokeRequests(
    await eventually(async () => await seedSessions(address, doomed), { intervalMs: 500 }),
  );
  const before = await readCounts([connection]);
  const lines = Array.from(
    { length: connections },
    () => new LeanConnection(address, load.requests.path, DEADLINE_MS),
  );
  const revoker = new LeanConnection(address, requests.path, DEADLINE_MS);
  // Connect before measuring: a busy instance accepts only one connection per event-loop turn.
  await Promise.all([...lines, revoker].map(async ({ greeted }) => await greeted));
  const cpuSince = startCpuCount(stage.processes);
  const [calls, revocations] = await Promise.all([
    openLoop(lines, load),
    openLoop([revoker], { requests, perSecond: REVOCATIONS_PER_SECOND, seconds }),
  ]);
  const { server: serverUs = NaN } = cpuSince();
  for (const line of [...lines, revoker]) line.close();

  const expected = { VALID: answered(calls), events: answered(revocations) };
  const after = await eventually(async () => await readCounts([connection]));
  checkOutcomes({ before, after, expected, hasFailures: true });

  const steadySeconds = (seconds * 2) / 3;
  const steady = calls.filter(
    ({ endMs }) => endMs / 1000 >= seconds - steadySeconds && endMs / 1000 < seconds,
  );
  const sent = latencies(calls);
  return {
    goodput: answered(steady, DEADLINE_MS) / steadySeconds,
    late: (answered(steady) - answered(steady, DEADLINE_MS)) / steadySeconds,
    failed: steady.filter(({ fate }) => fate === "failed").length / steadySeconds,
    unsent: steady.filter(({ fate }) => fate === "unsent").length / steadySeconds,
    p50: percentile(sent, 50),
    p99: percentile(sent, 99),
    "revoke p99": percentile(latencies(revocations), 99),
    "revoked within 100 ms": (100 * answered(revocations, 100)) / doomed,
    "revoked at all": (100 * answered(revocations)) / doomed,
    "server CPU for a call sent": serverUs / sent.length,
  };
}

function answered(calls: readonly Offered[], withinMs = Infinity): number {
  return calls.filter(({ fate, dueMs, endMs }) => fate === "answered" && endMs - dueMs <= withinMs)
    .length;
}

function latencies(calls: readonly Offered[]): number[] {
  return calls.filter(({ fate }) => fate !== "unsent").map(({ dueMs, endMs }) => endMs - dueMs);
}
