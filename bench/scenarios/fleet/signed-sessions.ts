// The conditions in which signed sessions can stop saving calls.

import assert from "node:assert/strict";

import { countExchanges, countRoundTrips } from "../../load/chain/round-trips.ts";
import { failedClicks } from "../../load/chain/rounds.ts";
import { type Chain, startChains } from "../../load/chain/start.ts";
import { stallFigures, whileStoresStall } from "../../load/chain/stores.ts";
import { Browser, type Crowd, newCrowd } from "../../load/chain/users.ts";
import { SETUP_NOTE } from "../../load/setup.ts";
import { runConcurrently } from "../../runner/concurrency.ts";
import { withOptions } from "../../runner/run-scenario.ts";
import type { Bench, Figure, Scenario } from "../../runner/scenario.ts";
import { count, prefixed } from "../../runner/statistics.ts";

const PARTS = { deploy: replaceServices, data: carryData, oversized: exceedLimit };

const FULL = { replicas: 12, users: 40, logouts: 200, rate: 20, stallSeconds: 10 };
const QUICK = { replicas: 2, users: 2, logouts: 20, rate: 20, stallSeconds: 0.2 };

interface Fleet {
  readonly bench: Bench;
  readonly plan: typeof FULL;
  readonly signed: Chain;
  /** Only the part `oversized` has a chain without signed sessions. */
  readonly chains: readonly Chain[];
}

export const scenario: Scenario = {
  title: "Signed sessions in a real fleet",
  question: "Do signed sessions still save calls after a deployment, and with large sessions?",
  parts: Object.keys(PARTS),
  options: {
    replicas: { type: "string", description: "replicas of each service" },
    users: { type: "string", description: "active sessions" },
    rate: { type: "string", description: "clicks per second" },
    logouts: { type: "string", description: "logouts of other users before a deployment" },
    bytes: { type: "string", description: "data of each session in `data` and `oversized`" },
    seconds: { type: "string", description: "length of `oversized`" },
  },
  async run(bench) {
    const plan = withOptions(bench, bench.quick ? QUICK : FULL);
    const chains = await startChains(
      bench,
      bench.parts.includes("oversized") ? ["coatcheck", "unsigned"] : ["coatcheck"],
      { replicas: plan.replicas, hasMetrics: true },
    );
    const fleet = { bench, plan, chains, signed: chains[0] ?? assert.fail() };
    const figures: Figure[] = [];
    for (const [part, measure] of Object.entries(PARTS)) {
      if (!bench.parts.includes(part)) continue;
      bench.progress(part);
      figures.push(...prefixed(part, await measure(fleet)));
    }
    return { figures, notes: [SETUP_NOTE] };
  },
};

/** Counts the calls of one click of each user, which no service can serve from an earlier click. */
async function countFirstClicks({ plan, signed }: Fleet, crowd: Crowd): Promise<Figure[]> {
  const counted = await countRoundTrips([signed], () =>
    crowd.browse(plan.users / plan.rate, plan.rate),
  );
  return [...counted.figures, failedClicks("failed clicks", [counted])];
}

async function replaceServices(fleet: Fleet): Promise<Figure[]> {
  const { plan, signed } = fleet;
  /** Returns users whose signed sessions are older than the logouts and all replicas. */
  async function deploy(): Promise<Crowd> {
    const crowd = await newCrowd([signed], plan.users);
    await crowd.warmUp(plan.users);
    await runConcurrently({ count: plan.logouts, width: 8 }, async (index) => {
      const browser = new Browser(signed, `leaver-${index}`);
      await browser.logIn();
      await browser.insist("POST", "/logout");
    });
    await signed.replaceServices();
    return crowd;
  }
  const reads = await countFirstClicks(fleet, await deploy());
  // The counted clicks have filled the caches, so the stall needs a deployment of its own.
  const crowd = await deploy();
  const clicks = await whileStoresStall([signed], plan.stallSeconds, () =>
    crowd.browse(plan.stallSeconds, plan.users / plan.stallSeconds),
  );
  // Later parts need an authority that has recovered from the stall.
  await new Browser(signed, "returner").arrive();
  return [...reads, ...stallFigures([signed], clicks)];
}

async function carryData(fleet: Fleet): Promise<Figure[]> {
  const { bench, plan, signed } = fleet;
  const sizes = new Set([1_024, 2_048].map((bytes) => withOptions(bench, { bytes }).bytes));
  const figures: Figure[] = [];
  for (const bytes of sizes) {
    const crowd = await newCrowd([signed], plan.users, bytes);
    figures.push(...prefixed(`${bytes} bytes`, await countFirstClicks(fleet, crowd)));
  }
  return figures;
}

async function exceedLimit({ bench, plan, chains }: Fleet): Promise<Figure[]> {
  const defaults = { users: 10, bytes: 5_000, seconds: bench.quick ? 0.5 : 80 };
  const { users, bytes, seconds } = withOptions(bench, defaults);
  const before = await Promise.all(chains.map(countExchanges));
  const crowd = await newCrowd(chains, users, bytes);
  const clicks = await crowd.browse(seconds, plan.rate);
  const after = await Promise.all(chains.map(countExchanges));
  const [signed = NaN, unsigned = NaN] = after.map((total, at) => total - (before[at] ?? NaN));
  return [
    { ...count("coatcheck: exchanges", signed), target: { atMost: users } },
    count("unsigned: exchanges", unsigned),
    failedClicks("failed clicks", [{ clicks }]),
  ];
}
