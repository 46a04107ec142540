// Once a Sentinel names the successor, Coatcheck needs the next poll of the Sentinels (every 250
// ms), the loading of its scripts, the replay, two flushes of each voter's disk, and the probes
// that collect the votes (every 140 ms).

import { startRedis } from "../../../test/kit/redis/start-redis.ts";
import {
  LOGIN_INTERVAL_MS,
  measureOutages,
  type Outage,
  SUCCESSES,
} from "../../load/failover/outage.ts";
import { type Round, type RoundOptions, runRound } from "../../load/failover/round.ts";
import type { Bench, Figure, Findings, Scenario } from "../../runner/scenario.ts";
import { cost, count } from "../../runner/statistics.ts";
import { trialCount } from "../../runner/trials.ts";

const CASES = {
  survive: "Instances survive",
  stop: "All instances stop",
  "stop without journal": "All instances stop, without a journal",
};

const WRITES = {
  replicated: "Revocation, `REPLICATED`",
  committed: "Revocation, `COMMITTED`",
  login: "Login that retires a token",
};

const OWN_SHARE = "Time without logins after the Sentinel";

const PARTS = { revocations: runRevocations, outage: runOutages };

export const scenario: Scenario = {
  title: "Revocations in a Redis failover",
  question: "Does an ended token become valid again if a failover loses its revocation?",
  parts: Object.keys(PARTS),
  options: {
    outages: { type: "string", description: "killed primaries in the part outage (default: 11)" },
    rounds: { type: "string", description: "failovers (default: 100), plus a sixth as a control" },
    "no-journal": { type: "boolean", description: "run without journals, and skip the control" },
  },
  tables: [
    ...Object.entries(CASES).map(([key, heading]) => ({
      heading,
      rows: WRITES,
      columns: {
        Acknowledged: `${key}, *: acknowledged`,
        "Lost by Redis": `${key}, *: lost`,
        "Valid again afterwards": `${key}, *: valid`,
      },
    })),
    {
      heading: "In all failovers",
      rows: {
        "replayed events": "Events that Redis lost and an instance replayed",
        "unsafe acceptances":
          "Ended tokens accepted before the failover, or by an instance that had seen the event",
        "acceptances before replay":
          "Ended tokens accepted by an instance that had not seen the lost event",
        "replay window": "Longest time for which such an instance accepted them",
      },
      columns: { Result: "*" },
    },
    {
      heading: "Time after a killed primary",
      rows: {
        sentinel: "Until a Sentinel names the new primary",
        ioredis: "Without logins, with a plain ioredis client",
        coatcheck: "Without logins, with Coatcheck",
      },
      columns: { "From the kill": "outage, *", "After the Sentinel": `${OWN_SHARE}, *` },
    },
  ],
  async run(bench) {
    const results: Findings[] = [];
    for (const [part, run] of Object.entries(PARTS)) {
      if (bench.parts.includes(part)) results.push(await run(bench));
    }
    return {
      figures: results.flatMap(({ figures }) => figures),
      violations: results.flatMap(({ violations = [] }) => violations),
      notes: results.flatMap(({ notes = [] }) => notes),
    };
  },
};

async function runOutages(bench: Bench): Promise<Findings> {
  const outages = await measureOutages(bench, trialCount(bench, "outages", bench.quick ? 1 : 11));
  function timeOf(name: string, to: keyof Outage, from?: keyof Outage): Figure {
    const samples = outages.map((each) => each[to] - (from === undefined ? 0 : each[from]));
    return cost(name, "ms", samples);
  }
  return {
    figures: [
      timeOf("outage, sentinel", "sentinel"),
      timeOf("outage, ioredis", "ioredis"),
      timeOf("outage, coatcheck", "coatcheck"),
      timeOf(`${OWN_SHARE}, ioredis`, "ioredis", "sentinel"),
      { ...timeOf(`${OWN_SHARE}, coatcheck`, "coatcheck", "sentinel"), target: { atMost: 700 } },
    ],
    notes: [
      `For the time without logins, the benchmark runs the unchanged files of \`coatcheck init --sentinel\`, and kills the primary ${outages.length} times. An SDK client and an ioredis client with Sentinel support, both with their default options, each start a login every ${LOGIN_INTERVAL_MS} ms. For ioredis, a login is one \`SET\`. The time ends when the last failure has ended and a later login has succeeded, provided that ${SUCCESSES} succeed in a row. Differences are medians of the rounds' differences.`,
    ],
  };
}

async function runRevocations(bench: Bench): Promise<Findings> {
  const failovers = trialCount(bench, "rounds", bench.quick ? 3 : 100);
  const journalFolder = bench.options["no-journal"] === true ? undefined : bench.folder;
  const controls = journalFolder === undefined ? 0 : Math.round(failovers / 6);
  const plan: RoundOptions[] = [
    ...Array.from({ length: failovers }, (_, n) => ({ hasSurvivors: n % 3 < 2, journalFolder })),
    ...Array.from({ length: controls }, () => ({ hasSurvivors: false })),
  ];
  const redis = await startRedis({ topology: "replicated" });
  bench.defer(() => redis.close());
  const rounds: Round[] = [];
  for (const options of plan) {
    bench.progress(`failover ${rounds.length + 1} of ${plan.length}`);
    rounds.push(await runRound(redis, options));
  }
  return {
    figures: figuresOf(rounds),
    violations: [...new Set(rounds.flatMap(violationsOf))],
    notes: [
      `The benchmark kills the Redis primary under load ${failovers} times, and promotes one of its two replicas at random. It deliberately delays the replicas, so Redis loses writes far more often than it would in production. The load runs on the store layers of two authority instances, ${journalFolder === undefined ? "without" : "each with"} a revocation journal. In every third failover, both instances stop too.${controls === 0 ? "" : ` As a control, they stop without a journal in ${controls} further failovers.`}`,
      "The benchmark fails if a `REPLICATED` revocation is lost, or if an ended token is valid afterwards despite a journal or a surviving instance. It also fails if an instance accepts an ended token before the failover, or after it has seen the event.",
    ],
  };
}

function caseOf({ hasSurvivors, journalFolder }: RoundOptions): keyof typeof CASES {
  if (hasSurvivors) return "survive";
  return journalFolder === undefined ? "stop without journal" : "stop";
}

function figuresOf(rounds: readonly Round[]): Figure[] {
  const totals = new Map<string, number>();
  function add(name: string, value: number): void {
    totals.set(name, (totals.get(name) ?? 0) + value);
  }
  for (const round of rounds) {
    add("replayed events", round.eventsReplayed);
    add("unsafe acceptances", round.unsafeAcceptances);
    add("acceptances before replay", round.acceptancesBeforeReplay);
    for (const [write, counts] of Object.entries(round.counts)) {
      for (const column of ["acknowledged", "lost", "valid"] as const) {
        add(`${caseOf(round)}, ${write}: ${column}`, counts[column]);
      }
    }
  }
  return [
    cost("replay window", "ms", [Math.max(...rounds.map((round) => round.replayWindowMs))]),
    ...[...totals].map(([name, total]) => count(name, total)),
  ];
}

function violationsOf(round: Round): string[] {
  const { counts, unsafeAcceptances } = round;
  return [
    unsafeAcceptances > 0 &&
      "An ended token was accepted before the failover, or by an instance that had seen the event",
    counts.replicated.lost + counts.replicated.valid > 0 && "A REPLICATED revocation was lost",
    caseOf(round) !== "stop without journal" &&
      Object.values(counts).some(({ valid }) => valid > 0) &&
      "An ended token was valid again despite a journal or a surviving instance",
  ].filter((violation) => violation !== false);
}
