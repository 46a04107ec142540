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

/** The offered loads, as multiples of the capacity. */
const LOADS = [0.1, 0.25, 0.5, 0.75, 1, 1.5, 3];
/** An answer after the SDK's deadline is no goodput. */
const DEADLINE_MS = 1_000;
/** With 256 streams each, twice what `calls_in_flight_max` lets in. */
const CONNECTIONS = 32;
/** Here HTTP/2 keeps the surplus in the client, and the server never sees it. */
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

type Quantity = keyof typeof QUANTITIES;
type Step = Record<Quantity, number>;

export const scenario: Scenario = {
  question: "How do latency and goodput change with the load, up to three times the capacity?",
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
    function plot(title: string, y: Plot["y"], quantities: readonly Quantity[]): Plot {
      const points = quantities.flatMap((series) =>
        loads.map((x) => ({ series, x, y: median(figure(`${x} ×`, series).samples) })),
      );
      return { title, x: { title: "offered load / capacity" }, y, points };
    }
    return {
      figures: [
        ratio(
          "goodput at three times the capacity / capacity",
          [figure("3 ×", "goodput"), capacity],
          {},
        ),
        ratio(`goodput at ${NARROW} / capacity`, [figure(NARROW, "goodput"), capacity], {}),
        ...throughputFigures(closed),
        ...Object.keys(steps).flatMap((step) =>
          (Object.keys(QUANTITIES) as Quantity[]).map((each) => figure(step, each)),
        ),
      ],
      plots: [
        plot("Latency against load", { title: "ms", log: true }, ["p50", "p99", "revoke p99"]),
        plot("Goodput against load", { title: "calls/s" }, ["goodput", "late", "failed", "unsent"]),
      ],
      notes: [
        `The capacity is the rate at 256 calls at a time. The lean generator then offers validations at fixed rates on ${CONNECTIONS} connections, and ${REVOCATIONS_PER_SECOND} revocations a second on another, under the shipped limits. It neither retries nor cancels.`,
        `Goodput is answers within ${DEADLINE_MS} ms of when the call was due. A call is unsent if all 256 streams of its connection were taken. Rates are of the calls that ended in the last two thirds of a step. Latencies are of all calls sent, failed ones too.`,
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
  // After an overload, creations are the last calls to be let in again.
  const requests = revokeRequests(
    await eventually(async () => await seedSessions(address, doomed), { intervalMs: 500 }),
  );
  const before = await readCounts([connection]);
  const lines = Array.from(
    { length: connections },
    () => new LeanConnection(address, load.requests.path, DEADLINE_MS),
  );
  const revoker = new LeanConnection(address, requests.path, DEADLINE_MS);
  // A busy server accepts one connection in each turn of its loop, which is another matter.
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
