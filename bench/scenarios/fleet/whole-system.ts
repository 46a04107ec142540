// Most of the SDK's share of a click is cache hits, two for each hop.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import type { Variant } from "../../load/chain/guards.ts";
import {
  cpuFigures,
  latenciesOf,
  latencyFigures,
  loadFigures,
  measureIdle,
  measureRound,
  type Round,
} from "../../load/chain/rounds.ts";
import { type Chain, startChains } from "../../load/chain/start.ts";
import { sessionsReadBy, storeCommandsDuring, whileStoresStall } from "../../load/chain/stores.ts";
import { Crowd, lastAcceptance, TURNS_PER_SESSION } from "../../load/chain/users.ts";
import { SETUP_NOTE } from "../../load/setup.ts";
import { formatNumber } from "../../runner/report/format.ts";
import type { Bench, Figure, Scenario, Target } from "../../runner/scenario.ts";
import { cost, latency, median, ratio, text } from "../../runner/statistics.ts";

const CHECKED = { coatcheck: "Coatcheck", redis: "Redis at each hop", jwt: "JWT at each hop" };
const LABELS = { none: "No check", ...CHECKED };
const VARIANTS = Object.keys(LABELS) as Variant[];

/** A round lasts one `touch_interval`, so that it has its share of all periodic work. */
const FULL = {
  users: 1_000,
  warmUpClicks: 8_000,
  rounds: 3,
  seconds: 60,
  stallSeconds: 10,
  logouts: 20,
  watchMs: 5_000,
  idleSeconds: 40,
};
const QUICK = {
  users: 10,
  warmUpClicks: 10,
  rounds: 1,
  seconds: 0.5,
  stallSeconds: 0.3,
  logouts: 1,
  watchMs: 300,
  idleSeconds: 0.2,
};

interface System {
  readonly bench: Bench;
  readonly plan: typeof FULL;
  readonly perSecond: number;
  readonly chains: readonly Chain[];
  readonly crowd: Crowd;
}

export const scenario: Scenario = {
  title: "A gateway and two services",
  question:
    "What does each way of checking a session cost a chain of services, and how does it handle a logout and a stall of Redis?",
  options: {
    rate: { type: "string", description: "clicks per second in each variant", default: "50" },
    users: { type: "string", description: "users in each variant" },
    seconds: { type: "string", description: "length of a round; under 60 only as a check" },
  },
  tables: [
    {
      heading: "Variant",
      rows: LABELS,
      columns: {
        "Latency, p50": "*: latency, p50",
        "Added, p50": "*: added latency, p50",
        "Added, p99": "*: added latency, p99",
        "Services' CPU per click": "*: CPU of services",
        "Authority's CPU": "*: CPU of server",
        "Redis's CPU": "*: CPU of Redis",
      },
    },
    {
      heading: "Variant",
      rows: CHECKED,
      columns: {
        "Session reads per click": "*: session reads",
        "Redis commands per click": "*: commands",
        "Last acceptance after a logout, p50": "*: last acceptance, p50",
        "Last acceptance, maximum": "*: last acceptance, maximum",
        "Served while Redis stalls": "*: served in the stall",
      },
    },
  ],
  async run(bench) {
    const plan = { ...(bench.quick ? QUICK : FULL) };
    for (const name of ["users", "seconds"] as const)
      plan[name] = Number(bench.options[name] ?? plan[name]);
    const perSecond = Number(bench.options["rate"]);
    assert(Math.min(plan.users, plan.seconds, perSecond) > 0, "The options need positive numbers");
    const chains = await startChains(bench, VARIANTS, { replicas: 2, processes: 2 });
    const crowd = new Crowd(chains, plan.users);
    const system = { bench, plan, perSecond, chains, crowd };
    bench.progress("warm-up");
    await crowd.arrive(0.8 * plan.seconds, 2);
    await crowd.warmUp(plan.warmUpClicks);
    await crowd.browse(0.2 * plan.seconds, perSecond);

    const rounds: Round[] = [];
    while (rounds.length < plan.rounds) {
      bench.progress(`round ${rounds.length + 1} of ${plan.rounds}`);
      rounds.push(await measureRound(chains, () => crowd.browse(plan.seconds, perSecond)));
    }
    const figures = [
      ...[50, 99].flatMap((percent) => latencyFigures(chains, rounds, { percent })),
      ...loadFigures(rounds),
    ];
    for (const phase of [countCommands, watchLogouts, stallRedis])
      figures.push(...(await phase(system)));
    // This comes last, because a pause would make the touches of all sessions due together.
    bench.progress("idle");
    figures.push(...cpuFigures(chains, rounds, await measureIdle(chains, plan.idleSeconds)));
    const violations: string[] = [];
    function relative(name: string, target: Target): Figure {
      const [ours, theirs] = ["coatcheck", "redis"].map((variant) =>
        figures.find((figure) => figure.name === `${variant}: ${name}`),
      );
      assert(ours && theirs);
      // A negative ratio would reach its target.
      if (!bench.quick && theirs.samples.some((value) => value <= 0))
        violations.push(`The machine was too noisy: "${theirs.name}" was not positive`);
      return ratio(`Coatcheck relative to Redis at each hop: ${name}`, [ours, theirs], target);
    }
    return {
      figures: [
        relative("added latency, p50", { atMost: 0.5 }),
        relative("added CPU of services", { atMost: 0.5 }),
        relative("session reads", { atMost: 0.2 }),
        relative("commands", {}),
        ...figures,
      ],
      notes: notesOf(system),
      violations,
    };
  },
};

/** Counts in a round of its own, because MONITOR costs Redis CPU time. */
async function countCommands(system: System): Promise<Figure[]> {
  const { bench, plan, chains, crowd, perSecond } = system;
  bench.progress("counting commands");
  let clicks = 0;
  const received = await storeCommandsDuring(chains, async () => {
    clicks = (await crowd.browse(plan.seconds, perSecond)).length / VARIANTS.length;
  });
  return [...received].flatMap(([variant, commands]) => {
    const reads = sessionsReadBy(commands);
    assert(bench.quick || reads.length > 0, `MONITOR saw no session read of ${variant}`);
    return Object.entries({
      "session reads": reads.reduce((sum, sessions) => sum + sessions, 0),
      "commands that read sessions": reads.length,
      commands: commands.length,
    }).map(([name, total]) => cost(`${variant}: ${name}`, "", [total / clicks]));
  });
}

async function watchLogouts(system: System): Promise<Figure[]> {
  const { bench, plan, chains, crowd, perSecond } = system;
  bench.progress("logouts");
  async function watch(chain: Chain): Promise<Figure[]> {
    const times: number[] = [];
    while (times.length < plan.logouts && !times.includes(Infinity)) {
      times.push(await lastAcceptance(chain, plan.watchMs));
      await sleep(plan.watchMs / plan.logouts);
    }
    return Object.entries({ p50: median(times), maximum: Math.max(...times) }).map(([kind, ms]) => {
      const name = `${chain.variant}: last acceptance, ${kind}`;
      if (Number.isFinite(ms)) return cost(name, "ms", [ms]);
      return text(name, `Still accepted after ${plan.watchMs / 1000} s`);
    });
  }
  const [figures] = await Promise.all([
    Promise.all(chains.slice(1).map(watch)),
    crowd.browse((1.5 * plan.watchMs) / 1000, perSecond),
  ]);
  return figures.flat();
}

async function stallRedis({ bench, plan, chains, crowd, perSecond }: System): Promise<Figure[]> {
  bench.progress("Redis stalls");
  const clicks = await whileStoresStall(chains, plan.stallSeconds, () =>
    crowd.browse(plan.stallSeconds, perSecond, { hasLogouts: false }),
  );
  const served = clicks.filter(({ isServed }) => isServed);
  return VARIANTS.flatMap((variant): Figure[] => {
    const times = latenciesOf(served, variant);
    const share = (100 * times.length) / latenciesOf(clicks, variant).length;
    const percents = times.length > 0 ? [50, 99] : [];
    return [
      { ...cost(`${variant}: served in the stall`, "%", [share]), better: "higher" },
      ...percents.map((percent) => latency(`${variant}: latency in the stall`, [times], percent)),
    ];
  });
}

function notesOf({ plan, perSecond }: System): string[] {
  return [
    "A click passes through an Express gateway and the gRPC services `orders` and `billing`, which have two replicas each. Each call picks a replica at random and uses TLS. The handlers do no other work, and every successful response named the right user at both services.",
    "With Coatcheck, each service has its own caller and certificate, the gateway sends a delegation token, and all five processes set `maxStaleOnErrorMs: 60_000`. The Redis variant reads the session and extends its expiry with one `GETEX` of node-redis, where connect-redis would send `GET` and `EXPIRE`. Its Redis also has an append-only file and no TLS, and its timeout is 1 s, like the SDK's. The JWT variant verifies an HS256 token of 15 minutes with jose and a key that is imported once, and its logout only clears the cookie. Both send the user's own credential to the services, and neither has a CSRF check.",
    `All four variants run at the same time in separate processes, so a drift of the machine affects them equally, and no pause distorts touches or lease renewals. Each has ${formatNumber(plan.users)} users, who take turns at a fixed ${formatNumber(perSecond)} per second. One turn in ${TURNS_PER_SESSION} is a logout and a login instead of a click. In the warm-up, every user reaches every replica, and each variant serves ${formatNumber(plan.warmUpClicks)} further clicks. Latency counts from a click's scheduled time, and the added figures subtract those of the variant without a check in the same round. CPU times and commands per click include the logins and the logouts. The commands also include all background work. The CPU times exclude the idle CPU, which the same processes use in a final pause of ${plan.idleSeconds} s without clicks.`,
    `After ${plan.rounds} rounds of ${plan.seconds} s, another round counts the commands that clients send to Redis. A session read is a \`GETEX\`, or one session in a validation or touch script, which can handle several. Users who click less often cause more of Coatcheck's reads per click.`,
    `Under the same load, each of ${plan.logouts} logouts is followed by replays of the cookie at the gateway and of the internal credential at all four replicas, until each refuses. A last acceptance of 0 means that each refused its first replay. Finally, both Redis processes are frozen while the users click for ${plan.stallSeconds} s without logging in or out. A click counts as served only if it succeeded before Redis resumed.`,
    SETUP_NOTE,
  ];
}
