// A gateway and two services, with so many replicas that a session rarely meets a warm cache.

import { readFileSync } from "node:fs";

import { notesOf, TABLES } from "../../load/chain/description.ts";
import { LABELS, type Variant } from "../../load/chain/guards.ts";
import { startNetwork } from "../../load/chain/network.ts";
import {
  countReads,
  type Fleet,
  FULL,
  measureDelayed,
  measureLatency,
  type Plan,
  QUICK,
  stallRedis,
  watchLogouts,
} from "../../load/chain/parts.ts";
import {
  type Chain,
  gatewayCounts,
  nameOfGateways,
  SIGNED_SESSIONS,
  startChains,
} from "../../load/chain/start.ts";
import { Browser, warmUp } from "../../load/chain/users.ts";
import { withCleanUp, withOptions } from "../../runner/run-scenario.ts";
import type { Bench, Figure, Findings, Scenario } from "../../runner/scenario.ts";
import { median, prefixed } from "../../runner/statistics.ts";

const VARIANTS = Object.keys(LABELS) as Variant[];
/** The parts that share one fleet without a delay. */
const DIRECT_PARTS = {
  latency: measureLatency,
  reads: countReads,
  logout: watchLogouts,
  stall: stallRedis,
};
/** The share of the delay by which a route may deviate from it. */
const DELAY_TOLERANCE = 0.15;

export const scenario: Scenario = {
  title: "Services with many replicas",
  question:
    "What does each way of checking a session cost a chain of services with many replicas, and how does it handle a logout and a stall of Redis?",
  parts: [...Object.keys(DIRECT_PARTS), "delayed"],
  options: {
    replicas: { type: "string", description: "replicas of each service, such as 30" },
    gateways: { type: "string", description: "run only with 1 gateway, or only with 12" },
    rate: { type: "string", description: "clicks per second in each variant" },
    users: { type: "string", description: "sessions of each variant in a round" },
    delay: { type: "string", description: "ms that `delayed` adds to each round trip" },
  },
  tables: TABLES,
  async run(bench) {
    const plan = withOptions(bench, bench.quick ? QUICK : FULL);
    const findings: Findings[] = [];
    // The idle processes of one fleet must not disturb the other.
    if (bench.parts.some((part) => part in DIRECT_PARTS))
      findings.push(await withCleanUp(bench, (own) => runDirect(own, plan)));
    if (bench.parts.includes("delayed"))
      findings.push(await withCleanUp(bench, (own) => runDelayed(own, plan)));
    return {
      figures: findings.flatMap(({ figures }) => figures),
      violations: findings.flatMap(({ violations = [] }) => violations),
      notes: notesOf(plan),
    };
  },
};

async function runDirect(bench: Bench, plan: Plan): Promise<Findings> {
  const chains = await startChains(bench, VARIANTS, { replicas: plan.replicas });
  const parts = Object.entries(DIRECT_PARTS).filter(([part]) => bench.parts.includes(part));
  const figures = await measureEachSize(bench, { plan, chains }, Object.fromEntries(parts));
  return { figures, violations: (await Promise.all(chains.map(checkSigning))).flat() };
}

async function runDelayed(bench: Bench, plan: Plan): Promise<Findings> {
  const network = await startNetwork(bench);
  const variants = VARIANTS.filter((variant) => variant !== "unsigned");
  const chains = await startChains(bench, variants, { replicas: plan.replicas, network });
  const parts = { delayed: (fleet: Fleet) => measureDelayed(fleet, network) };
  const figures = prefixed("delayed", await measureEachSize(bench, { plan, chains }, parts));
  const violations = figures
    .filter(({ name }) => name.endsWith(": added round trip") && !bench.quick)
    .filter(({ samples }) => Math.abs(median(samples) / plan.delay - 1) > DELAY_TOLERANCE)
    .map(({ name }) => `"${name}" is not within ${100 * DELAY_TOLERANCE} % of ${plan.delay} ms`);
  return { figures, violations };
}

/** Runs the parts with each number of gateways. */
async function measureEachSize(
  bench: Bench,
  { plan, chains }: Omit<Fleet, "gateways">,
  parts: Readonly<Record<string, (fleet: Fleet) => Promise<Figure[]>>>,
): Promise<Figure[]> {
  const figures: Figure[] = [];
  for (const [index, gateways] of gatewayCounts(bench).entries()) {
    const size = nameOfGateways(gateways);
    bench.progress(`${size}: warm-up`);
    // The first warm-up compiles the code, and a later one only needs to open connections.
    await warmUp(chains, gateways, plan.warmUpClicks / (index === 0 ? 1 : 5));
    for (const [part, measure] of Object.entries(parts)) {
      bench.progress(`${size}: ${part}`);
      figures.push(...prefixed(size, await measure({ plan, chains, gateways })));
    }
  }
  return figures;
}

/** Returns a violation unless the gateway sends a signed session exactly if its variant should. */
async function checkSigning(chain: Chain): Promise<string[]> {
  if (chain.setup === undefined) return [];
  const config = readFileSync(`${chain.setup.directory}/coatcheck.yaml`, "utf8");
  const browser = new Browser(chain, "inspector");
  await browser.logIn();
  const isSigned = "coatcheck-signed-session" in (await browser.internalHeaders());
  if (isSigned === SIGNED_SESSIONS.test(config)) return [];
  return [`The variant "${chain.variant}" sent ${isSigned ? "a" : "no"} signed session`];
}
