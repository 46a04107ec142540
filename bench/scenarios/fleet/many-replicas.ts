// The chain of `whole-system`, with so many replicas that a session rarely meets a warm cache.

import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

import { LABELS, type Variant } from "../../load/chain/guards.ts";
import { countRoundTrips } from "../../load/chain/round-trips.ts";
import {
  cpuFigures,
  latencyFigures,
  loadFigures,
  measureIdle,
  measureRound,
  redisCpuFigures,
  relativeLatency,
  type Round,
} from "../../load/chain/rounds.ts";
import {
  type Chain,
  gatewayCounts,
  GATEWAYS,
  nameOfGateways,
  SIGNED_SESSIONS,
  startChains,
} from "../../load/chain/start.ts";
import { stallFigures, whileStoresStall } from "../../load/chain/stores.ts";
import { Browser, type Click, newCrowd, warmUp } from "../../load/chain/users.ts";
import { SETUP_NOTE } from "../../load/setup.ts";
import { paced } from "../../runner/concurrency.ts";
import { REQUESTS_PER_SESSION } from "../../runner/manual/capacity/formulas.ts";
import { formatNumber } from "../../runner/report/format.ts";
import { withOptions } from "../../runner/run-scenario.ts";
import type { Figure, Scenario, Table } from "../../runner/scenario.ts";
import { count, prefixed } from "../../runner/statistics.ts";

const COATCHECK = { coatcheck: LABELS.coatcheck, unsigned: LABELS.unsigned };
const SHAPES = { plain: "Plain", roles: "Role changes", changes: "Session changes" };
const PARTS = { latency: measureLatency, reads: countReads, stall: stallRedis };
const CLICKS_PER_CHANGE = 5;
const CLICKS_PER_ROLE_CHANGE = 10;

/**
 * A round ends before a touch is due. The pause is long because Linux counts CPU time in steps of
 * 10 ms. The default rate keeps all variants together within half of a machine with two cores.
 */
const FULL = {
  replicas: 12,
  users: 25,
  warmUpClicks: 4_000,
  rounds: 7,
  idleSeconds: 80,
  stallSeconds: 10,
  recoverySeconds: 3,
};
const QUICK = {
  replicas: 3,
  users: 1,
  warmUpClicks: 5,
  rounds: 1,
  idleSeconds: 0.1,
  stallSeconds: 0.2,
  recoverySeconds: 0,
};

interface Fleet {
  readonly plan: typeof FULL;
  readonly perSecond: number;
  readonly chains: readonly Chain[];
  readonly gateways: number;
}

export const scenario: Scenario = {
  title: "Services with many replicas",
  question:
    "What does each way of checking a session cost if the session's requests are spread over many replicas?",
  parts: Object.keys(PARTS),
  options: {
    replicas: { type: "string", description: "replicas of each service, such as 30" },
    gateways: { type: "string", description: "run only with 1 gateway, or only with 12" },
    rate: { type: "string", description: "clicks per second in each variant", default: "10" },
    users: { type: "string", description: "sessions of each variant in a round" },
  },
  tables: GATEWAYS.map(nameOfGateways).flatMap(tablesOf),
  async run(bench) {
    const plan = withOptions(bench, bench.quick ? QUICK : FULL);
    const { rate: perSecond } = withOptions(bench, { rate: NaN });
    const sizes = gatewayCounts(bench);
    const variants = Object.keys(bench.parts.includes("latency") ? LABELS : COATCHECK) as Variant[];
    const chains = await startChains(bench, variants, { replicas: plan.replicas, processes: 1 });

    const figures: Figure[] = [];
    for (const gateways of sizes) {
      const fleet = { plan, perSecond, chains, gateways };
      bench.progress(`${nameOfGateways(gateways)}: warm-up`);
      // The first warm-up compiles the code, and a later one only needs to open connections.
      await warmUp(chains, gateways, plan.warmUpClicks / (gateways === sizes[0] ? 1 : 5));
      for (const [part, measure] of Object.entries(PARTS)) {
        if (!bench.parts.includes(part)) continue;
        bench.progress(`${nameOfGateways(gateways)}: ${part}`);
        figures.push(...prefixed(nameOfGateways(gateways), await measure(fleet)));
      }
    }
    const violations = (await Promise.all(chains.map(checkSigning))).flat();
    return { figures, notes: notesOf(plan, perSecond), violations };
  },
};

function tablesOf(size: string): Table[] {
  const traffic = Object.entries(SHAPES).flatMap(([shape, label]) =>
    Object.entries(COATCHECK).map(
      ([key, name]) => [`${shape}, ${key}`, `${label}: ${name}`] as const,
    ),
  );
  return [
    {
      heading: `Variant, with ${size}`,
      rows: LABELS,
      columns: {
        "Latency, p50": `${size}, *: latency, p50`,
        "Latency, p99": `${size}, *: latency, p99`,
        "Added, p50": `${size}, *: added latency, p50`,
        "Added, p99": `${size}, *: added latency, p99`,
        "Added at new replicas, p50": `${size}, *: added latency at new replicas, p50`,
      },
    },
    {
      heading: `Load, with ${size}`,
      rows: LABELS,
      columns: {
        "Added CPU per click": `${size}, *: added CPU`,
        "Idle CPU, ms per second": `${size}, *: idle CPU`,
        "Round trips per click": `${size}, plain, *: round trips`,
        "Commands and scripts sent to Redis per second": `${size}, plain, *: commands per second`,
        "Redis's CPU, ms per second": `${size}, *: total CPU of Redis`,
      },
    },
    {
      heading: `Per click, with ${size}`,
      rows: Object.fromEntries(traffic),
      columns: {
        "Services' reads": `${size}, *: services' reads`,
        "Gateways' reads": `${size}, *: gateways' reads`,
        Exchanges: `${size}, *: exchanges`,
        "Round trips": `${size}, *: round trips`,
        "Session reads in Redis": `${size}, *: reads in Redis`,
      },
    },
    {
      heading: `While Redis stalls, with ${size}`,
      rows: COATCHECK,
      columns: {
        "Admitted by a gateway": `${size}, *: admitted in the stall`,
        "Of those, served": `${size}, *: served of the admitted`,
      },
    },
  ];
}

/** The time in which each user makes the clicks of one session. */
function roundSeconds({ plan, perSecond }: Fleet): number {
  return (plan.users * REQUESTS_PER_SESSION) / perSecond;
}

async function measureLatency(fleet: Fleet): Promise<Figure[]> {
  const { plan, chains, perSecond, gateways } = fleet;
  const rounds: Round[] = [];
  while (rounds.length < plan.rounds) {
    const crowd = await newCrowd(chains, plan.users);
    rounds.push(
      await measureRound(chains, () =>
        crowd.browse(roundSeconds(fleet), perSecond, { hasLogouts: false }),
      ),
    );
  }
  const firsts = rounds.map(({ clicks }) => ({ clicks: clicks.filter(({ isFirst }) => isFirst) }));
  const figures = [
    ...latencyFigures(chains, rounds, { percent: 50 }),
    // One round has too few clicks for a p99.
    ...latencyFigures(chains, [{ clicks: rounds.flatMap(({ clicks }) => clicks) }], {
      percent: 99,
    }),
    ...latencyFigures(chains, firsts, { percent: 50, name: "latency at new replicas" }),
    ...cpuFigures(chains, rounds, await measureIdle(chains, plan.idleSeconds)),
    ...redisCpuFigures(chains, rounds),
    ...loadFigures(rounds),
  ];
  return [
    relativeLatency(figures, "unsigned", gateways === 1 ? { atMost: 0.5 } : {}),
    relativeLatency(figures, "es256", gateways === 1 ? { atMost: 1 } : {}),
    ...figures,
  ];
}

async function countReads(fleet: Fleet): Promise<Figure[]> {
  const figures: Figure[] = [];
  let failed = 0;
  for (const shape of Object.keys(SHAPES) as (keyof typeof SHAPES)[]) {
    const chains = fleet.chains.filter(({ setup }) => shape === "plain" || setup !== undefined);
    const crowd = await newCrowd(chains, fleet.plan.users);
    const counted = await countRoundTrips(chains, async (): Promise<Click[]> => {
      const habits = {
        hasLogouts: false,
        ...(shape === "changes" && { clicksPerChange: CLICKS_PER_CHANGE }),
      };
      const [clicks] = await Promise.all([
        crowd.browse(roundSeconds(fleet), fleet.perSecond, habits),
        ...(shape === "roles" ? chains.map((chain) => changeRoles(fleet, chain)) : []),
      ]);
      return clicks;
    });
    failed += counted.clicks.filter(({ isServed }) => !isServed).length;
    const isBounded = shape === "plain" && fleet.gateways > 1;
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
async function changeRoles(fleet: Fleet, chain: Chain): Promise<void> {
  const perSecond = fleet.perSecond / CLICKS_PER_ROLE_CHANGE;
  await paced({ count: Math.round(roundSeconds(fleet) * perSecond), perSecond }, (index) =>
    new Browser(chain, `colleague-${fleet.gateways}-${index}`).logIn("editor"),
  );
}

async function stallRedis({ plan, perSecond, ...fleet }: Fleet): Promise<Figure[]> {
  const chains = fleet.chains.filter(({ setup }) => setup !== undefined);
  const crowd = await newCrowd(chains, plan.users);
  await crowd.browse(plan.users / perSecond, perSecond, { hasLogouts: false });
  const clicks = await whileStoresStall(chains, plan.stallSeconds, () =>
    crowd.browse(plan.stallSeconds, perSecond, { hasLogouts: false, isPatient: false }),
  );
  await sleep(1000 * plan.recoverySeconds);
  return stallFigures(chains, clicks);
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

function notesOf(plan: typeof FULL, perSecond: number): string[] {
  return [
    `The chain and the variants are those of [a gateway and two services](#a-gateway-and-two-services), but each service has ${plan.replicas} replicas. Each click picks a gateway and both replicas at random. The replicas of a service share one process and their connections to the next service, and so do the gateways. Each has its own SDK client and cache. The variant without signed sessions has its own authority and Redis, and lacks \`signed_sessions\` in its configuration.`,
    `Other sessions warm up the code with ${formatNumber(plan.warmUpClicks)} clicks in each variant. Each round then logs in ${plan.users} new users, who take turns at ${formatNumber(perSecond)} clicks per second until each has made ${REQUESTS_PER_SESSION}. The figures leave out those logins, and the sessions are too short to need a touch. Latency and CPU come from ${plan.rounds} rounds, and the added figures subtract those of the variant without a check in the same round. The p99 is that of all rounds together, and the added p99 is the difference of two p99s. A session's first click is one in ${REQUESTS_PER_SESSION}. A click is at new replicas if its session has reached neither of the two before. The added CPU covers the gateways, the services, the authority and Redis. It excludes the idle CPU, which those processes use in a pause of ${plan.idleSeconds} s. Redis's commands and CPU per second include all background work, which does not grow with the clicks. A script counts as one command, although it runs several.`,
    `Each kind of traffic is counted in one further round. With role changes, another user logs in for every ${CLICKS_PER_ROLE_CHANGE} clicks, and the gateway calls \`updateSubject\` for that user. With session changes, one of every ${CLICKS_PER_CHANGE} clicks updates its session at the gateway before it calls the services. The reads of the services and gateways are the cache misses that their SDK clients count. An exchange is a call of \`delegationHeaders\` that waits for the authority. The round trips are the reads, exchanges and updates that a click waits for. On a real network, each adds the delay to Redis, or to the authority and from there to Redis. The session reads in Redis come from \`MONITOR\`, and include those for exchanges.`,
    `For the stall, ${plan.users} new users log in and click once. Redis is then frozen while they click for ${plan.stallSeconds} s. A gateway admits a click if it accepts the session and has a delegation token for it. All SDK clients set \`maxStaleOnErrorMs: 60_000\`.`,
    SETUP_NOTE,
  ];
}
