// The fleet of `many-replicas`, with warm processes and with round trips that take time.

import type { Variant } from "../../load/chain/guards.ts";
import { type Network, startNetwork } from "../../load/chain/network.ts";
import {
  busyCores,
  failedClicks,
  latencyFigures,
  measureRound,
  relativeLatency,
  type Round,
} from "../../load/chain/rounds.ts";
import { type Chain, gatewayCounts, nameOfGateways, startChains } from "../../load/chain/start.ts";
import { newCrowd, warmUp } from "../../load/chain/users.ts";
import { SETUP_NOTE } from "../../load/setup.ts";
import { REQUESTS_PER_SESSION } from "../../runner/manual/capacity/formulas.ts";
import { interleave } from "../../runner/rounds.ts";
import { withCleanUp, withOptions } from "../../runner/run-scenario.ts";
import type { Bench, Figure, Scenario } from "../../runner/scenario.ts";
import { cost, median, prefixed } from "../../runner/statistics.ts";

const VARIANTS: readonly Variant[] = ["none", "coatcheck", "redis", "es256"];
/** The share of the delay by which a route may deviate from it. */
const DELAY_TOLERANCE = 0.15;

const FULL = { delay: 1, rate: 200, replicas: 12, users: 15, rounds: 5, warmUpClicks: 3_000 };
const QUICK = { ...FULL, replicas: 2, users: 1, warmUpClicks: 5 };

interface Fleet {
  readonly bench: Bench;
  readonly plan: typeof FULL;
  readonly chains: readonly Chain[];
  readonly network: Network | undefined;
}

export const scenario: Scenario = {
  title: "Added latency on a network",
  question: "How much latency does each way of checking a session add if round trips take time?",
  parts: ["delayed", "loopback"],
  options: {
    delay: { type: "string", description: "ms that `delayed` adds to each round trip" },
    rate: { type: "string", description: "clicks per second" },
    gateways: { type: "string", description: "run only with 1 gateway, or only with 12" },
    replicas: { type: "string", description: "replicas of each service" },
    users: { type: "string", description: "sessions of each variant in a round" },
    rounds: { type: "string", description: "rounds after the warm-up" },
  },
  tables: [1, 12].map(nameOfGateways).map((size) => ({
    heading: `With 1 ms and ${size}`,
    rows: { coatcheck: "Coatcheck", redis: "Redis at each hop", es256: "JWT, ES256" },
    columns: {
      "Added, p50": `delayed, ${size}, *: added latency, p50`,
      "Added, p90": `delayed, ${size}, *: added latency, p90`,
      "Busy cores": `delayed, ${size}, *: busy cores`,
    },
  })),
  async run(bench) {
    const plan = withOptions(bench, bench.quick ? QUICK : FULL);
    const figures: Figure[] = [];
    // The idle processes of one part must not disturb the next.
    for (const part of bench.parts)
      figures.push(...(await withCleanUp(bench, (own) => measurePart(own, plan, part))));
    const violations = figures
      .filter(({ name }) => name.endsWith(": added round trip") && !bench.quick)
      .filter(({ samples }) => Math.abs(median(samples) / plan.delay - 1) > DELAY_TOLERANCE)
      .map(({ name }) => `"${name}" is not within ${100 * DELAY_TOLERANCE} % of ${plan.delay} ms`);
    const method = `The fleet is that of \`many-replicas\`, with ${plan.replicas} replicas of each service. The variants take turns. In each turn, ${plan.users} new users make ${REQUESTS_PER_SESSION} clicks each, at ${plan.rate} clicks per second. In the part \`delayed\`, a proxy adds ${plan.delay} ms to each round trip to Redis and to the authority, including those from the authority to its Redis.`;
    return { figures, violations, notes: [method, SETUP_NOTE] };
  },
};

async function measurePart(bench: Bench, plan: typeof FULL, part: string): Promise<Figure[]> {
  const sizes = gatewayCounts(bench);
  const network = part === "delayed" ? await startNetwork(bench) : undefined;
  const layout = { replicas: plan.replicas, processes: 1, network };
  const chains = await startChains(bench, VARIANTS, layout);
  const figures: Figure[] = [];
  for (const gateways of sizes) {
    const name = `${part}, ${nameOfGateways(gateways)}`;
    bench.progress(`${name}: warm-up`);
    await warmUp(chains, gateways, plan.warmUpClicks / (gateways === sizes[0] ? 1 : 5));
    await network?.calibrate(plan.delay);
    figures.push(...prefixed(name, await measureInTurn({ bench, plan, chains, network })));
  }
  return figures;
}

async function measureInTurn({ bench, plan, chains, network }: Fleet): Promise<Figure[]> {
  const seconds = (plan.users * REQUESTS_PER_SESSION) / plan.rate;
  const delays: Record<string, number>[] = [];
  async function takeTurn(chain: Chain): Promise<Round> {
    if (network && chain.variant === "none") delays.push(await network.measure());
    const crowd = await newCrowd([chain], plan.users);
    return await measureRound(
      chains,
      () => crowd.browse(seconds, plan.rate, { hasLogouts: false }),
      network && { proxy: network.pid },
    );
  }
  const sides = Object.fromEntries(chains.map((chain) => [chain.variant, () => takeTurn(chain)]));
  const turns = await interleave(bench, plan.rounds, sides);
  const rounds = Array.from(turns["none"] ?? [], (_turn, round) => ({
    clicks: Object.values(turns).flatMap((own) => own[round]?.clicks ?? []),
  }));
  const latencies = [50, 90].flatMap((percent) => latencyFigures(chains, rounds, { percent }));
  const atMost = chains[0]?.ports.length === 1 ? 0.5 : 1;
  return [
    relativeLatency(latencies, "redis", network ? { atMost } : {}),
    relativeLatency(latencies, "es256", {}),
    ...latencies,
    ...Object.keys(delays[0] ?? {}).map((route) => {
      const samples = delays.map((each) => each[route] ?? NaN);
      return cost(`${route}: added round trip`, "ms", samples);
    }),
    ...Object.entries(turns).map(([variant, own]) => busyCores(`${variant}: busy cores`, own)),
    failedClicks("Clicks that failed in the rounds", rounds),
  ];
}
