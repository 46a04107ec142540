// The measurements of `many-replicas` on a running fleet.

import { setTimeout as sleep } from "node:timers/promises";

import { paced } from "../../runner/concurrency.ts";
import { REQUESTS_PER_SESSION } from "../../runner/manual/capacity/formulas.ts";
import type { Figure } from "../../runner/scenario.ts";
import { cost, count, median, prefixed, text } from "../../runner/statistics.ts";
import type { Network } from "./network.ts";
import { countRoundTrips } from "./round-trips.ts";
import {
  cpuFigures,
  latencyFigures,
  loadFigures,
  measureIdle,
  measureRound,
  redisCpuFigures,
  relativeLatency,
  type Round,
} from "./rounds.ts";
import type { Chain } from "./start.ts";
import { stallFigures, whileStoresStall } from "./stores.ts";
import { Browser, type Click, lastAcceptance, newCrowd } from "./users.ts";

export const SHAPES = { plain: "Plain", roles: "Role changes", changes: "Session changes" };
export const CLICKS_PER_CHANGE = 5;
export const CLICKS_PER_ROLE_CHANGE = 10;

/**
 * A round ends before a touch is due. The pause is long because Linux counts CPU time in steps of
 * 10 ms. The rate keeps all variants together within half of a machine with two cores.
 */
export const FULL = {
  replicas: 12,
  users: 25,
  rate: 10,
  delay: 1,
  warmUpClicks: 4_000,
  rounds: 5,
  delayedRounds: 3,
  idleSeconds: 80,
  logouts: 20,
  watchMs: 5_000,
  stallSeconds: 10,
  recoverySeconds: 3,
};
export const QUICK: Plan = {
  ...FULL,
  replicas: 3,
  users: 1,
  warmUpClicks: 5,
  rounds: 1,
  delayedRounds: 1,
  idleSeconds: 0.1,
  logouts: 1,
  watchMs: 300,
  stallSeconds: 0.2,
  recoverySeconds: 0,
};

export type Plan = typeof FULL;

export interface Fleet {
  readonly plan: Plan;
  readonly chains: readonly Chain[];
  readonly gateways: number;
}

/** The time in which each user makes the clicks of one session. */
function roundSeconds({ users, rate }: Plan): number {
  return (users * REQUESTS_PER_SESSION) / rate;
}

async function measureNewUsers({ plan, chains }: Fleet, network?: Network): Promise<Round> {
  const crowd = await newCrowd(chains, plan.users);
  return await measureRound(
    chains,
    () => crowd.browse(roundSeconds(plan), plan.rate),
    network && { proxy: network.pid },
  );
}

function newReplicaFigures(chains: readonly Chain[], rounds: readonly Round[]): Figure[] {
  const firsts = rounds.map(({ clicks }) => ({ clicks: clicks.filter(({ isFirst }) => isFirst) }));
  return latencyFigures(chains, firsts, { percent: 50, name: "latency at new replicas" });
}

export async function measureLatency(fleet: Fleet): Promise<Figure[]> {
  const { plan, chains, gateways } = fleet;
  const rounds: Round[] = [];
  while (rounds.length < plan.rounds) rounds.push(await measureNewUsers(fleet));
  const figures = [
    ...latencyFigures(chains, rounds, { percent: 50 }),
    // One round has too few clicks for a p99.
    ...latencyFigures(chains, [{ clicks: rounds.flatMap(({ clicks }) => clicks) }], {
      percent: 99,
    }),
    ...newReplicaFigures(chains, rounds),
    ...cpuFigures(chains, rounds, await measureIdle(chains, plan.idleSeconds)),
    ...redisCpuFigures(chains, rounds),
    ...loadFigures(rounds),
  ];
  return [
    relativeLatency(figures, "unsigned", gateways === 1 ? { atMost: 0.5 } : {}),
    relativeLatency(figures, "es256", gateways === 1 ? { atMost: 1 } : {}),
    relativeLatency(figures, "redis", {}),
    ...figures,
  ];
}

/** Also measures the delay that each of the network's routes really adds, before every round. */
export async function measureDelayed(fleet: Fleet, network: Network): Promise<Figure[]> {
  const { plan, chains, gateways } = fleet;
  await network.calibrate(plan.delay);
  const delays: Record<string, number>[] = [];
  const rounds: Round[] = [];
  while (rounds.length < plan.delayedRounds) {
    delays.push(await network.measure());
    rounds.push(await measureNewUsers(fleet, network));
  }
  const latencies = [50, 90].flatMap((percent) => latencyFigures(chains, rounds, { percent }));
  return [
    relativeLatency(latencies, "redis", { atMost: gateways === 1 ? 0.5 : 1 }),
    ...latencies,
    ...newReplicaFigures(chains, rounds),
    ...Object.keys(delays[0] ?? {}).map((route) => {
      const samples = delays.map((each) => each[route] ?? NaN);
      return cost(`${route}: added round trip`, "ms", samples);
    }),
    ...loadFigures(rounds),
  ];
}

export async function countReads(fleet: Fleet): Promise<Figure[]> {
  const { plan, gateways } = fleet;
  const figures: Figure[] = [];
  let failed = 0;
  for (const shape of Object.keys(SHAPES) as (keyof typeof SHAPES)[]) {
    const chains = fleet.chains.filter(({ setup }) => shape === "plain" || setup !== undefined);
    const crowd = await newCrowd(chains, plan.users);
    const counted = await countRoundTrips(chains, async (): Promise<Click[]> => {
      const habits = shape === "changes" ? { clicksPerChange: CLICKS_PER_CHANGE } : {};
      const [clicks] = await Promise.all([
        crowd.browse(roundSeconds(plan), plan.rate, habits),
        ...(shape === "roles" ? chains.map((chain) => changeRoles(fleet, chain)) : []),
      ]);
      return clicks;
    });
    failed += counted.clicks.filter(({ isServed }) => !isServed).length;
    const isBounded = shape === "plain" && gateways > 1;
    const judged = counted.figures.map((figure) =>
      isBounded && figure.name === "coatcheck: round trips besides the gateways' reads"
        ? { ...figure, target: { atMost: 0.05 } }
        : figure,
    );
    figures.push(...prefixed(shape, judged));
  }
  return [
    ...figures,
    { ...count("Clicks that failed in the counts", failed), target: { atMost: 0 } },
  ];
}

/** Logs in other users throughout a round, and sets the role of each with `updateSubject`. */
async function changeRoles({ plan, gateways }: Fleet, chain: Chain): Promise<void> {
  const perSecond = plan.rate / CLICKS_PER_ROLE_CHANGE;
  await paced({ count: Math.round(roundSeconds(plan) * perSecond), perSecond }, (index) =>
    new Browser(chain, `colleague-${gateways}-${index}`).logIn("editor"),
  );
}

export async function watchLogouts({ plan, chains, gateways }: Fleet): Promise<Figure[]> {
  // A replay at one of many gateways would rarely meet a cached session.
  if (gateways > 1) return [];
  const figures: Figure[] = [];
  for (const chain of chains.filter(({ variant }) => variant !== "none")) {
    const times: number[] = [];
    while (times.length < plan.logouts && !times.includes(Infinity))
      times.push(await lastAcceptance(chain, plan.watchMs));
    for (const [kind, ms] of Object.entries({ p50: median(times), maximum: Math.max(...times) })) {
      const name = `${chain.variant}: last acceptance, ${kind}`;
      figures.push(
        Number.isFinite(ms)
          ? cost(name, "ms", [ms])
          : text(name, `Still accepted after ${plan.watchMs / 1000} s`),
      );
    }
  }
  return figures;
}

export async function stallRedis({ plan, chains }: Fleet): Promise<Figure[]> {
  const crowd = await newCrowd(chains, plan.users);
  await crowd.browse(plan.users / plan.rate, plan.rate);
  const clicks = await whileStoresStall(chains, plan.stallSeconds, () =>
    crowd.browse(plan.stallSeconds, plan.rate, { isPatient: false }),
  );
  await sleep(1000 * plan.recoverySeconds);
  return stallFigures(chains, clicks);
}
