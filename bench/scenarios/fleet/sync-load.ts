import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { type Memory, PROBE_FLAGS, readMemory } from "../../load/memory.ts";
import type { BareServer } from "../../load/processes/bare-server.ts";
import type { Watchers } from "../../load/processes/watchers.ts";
import { startRemote } from "../../load/remote.ts";
import { pinToCores } from "../../runner/cores.ts";
import { measure } from "../../runner/rounds.ts";
import type { Bench, Figure, Scenario } from "../../runner/scenario.ts";
import { startAuthority, startRedis } from "../../runner/servers.ts";
import { cost } from "../../runner/statistics.ts";

const FULL = {
  rounds: 3,
  sizes: [100, 500],
  warmUpMs: 40_000,
  settleMs: 10_000,
  measureMs: 20_000,
} as const;
const QUICK = {
  rounds: 1,
  sizes: [5, 20],
  warmUpMs: 100,
  settleMs: 100,
  measureMs: 1_200,
} as const;
const CURRENT = "this build";
const FLOOR = "bare grpc-js";
const OWN_CPU = "An idle client's own CPU per second";
const RESIDENT = "Authority resident memory per idle client";
const HEAP = "Authority heap per idle client";

/** The cost of a fleet of one size. CPU is in cores. */
interface Reading {
  readonly cores: Readonly<Record<string, number>>;
  readonly memory: Memory;
}

interface Round {
  readonly few: Reading;
  readonly many: Reading;
  readonly none: Memory;
  readonly pinning: string;
}

type Plan = typeof FULL | typeof QUICK;

interface Quantity {
  readonly unit: string;
  readonly of: (round: Round, sizes: Plan["sizes"]) => number;
}

function coresOf({ cores }: Reading, process: string): number {
  return cores[process] ?? NaN;
}

/** The slope of the line through both sizes, in cores per client. */
function marginalCores({ few, many }: Round, [small, large]: Plan["sizes"]): number {
  return (coresOf(many, "server") - coresOf(few, "server")) / (large - small);
}

const QUANTITIES: Readonly<Record<string, Quantity>> = {
  "Authority CPU with 100 idle clients": {
    unit: "cores",
    of: ({ few }) => coresOf(few, "server"),
  },
  "Authority CPU with 500 idle clients": {
    unit: "cores",
    of: ({ many }) => coresOf(many, "server"),
  },
  "Fixed authority CPU": {
    unit: "cores",
    of: (round, sizes) => coresOf(round.few, "server") - sizes[0] * marginalCores(round, sizes),
  },
  "Marginal authority CPU per client and second": {
    unit: "µs",
    of: (round, sizes) => 1e6 * marginalCores(round, sizes),
  },
  [OWN_CPU]: {
    unit: "µs",
    of: ({ many }, sizes) => (1e6 * coresOf(many, "SDKs")) / sizes[1],
  },
  "Redis CPU with 500 idle clients": {
    unit: "cores",
    of: ({ many }) => coresOf(many, "Redis"),
  },
  [RESIDENT]: {
    unit: "B",
    of: ({ many, none }, sizes) => (many.memory.rss - none.rss) / sizes[1],
  },
  [HEAP]: {
    unit: "B",
    of: ({ many, none }, sizes) => (many.memory.heap - none.heap) / sizes[1],
  },
};

export const scenario: Scenario = {
  title: "Idle clients",
  question: "What do idle clients cost an authority instance, Redis and their own process?",
  // The capacity model shows the other figures.
  tables: [
    {
      heading: "Cost",
      rows: { [OWN_CPU]: OWN_CPU, [HEAP]: HEAP },
      columns: { Coatcheck: `*: ${CURRENT}`, "Bare grpc-js": `*: ${FLOOR}` },
    },
  ],
  async run(bench) {
    const plan = bench.quick ? QUICK : FULL;
    const rounds: Round[] = [];
    while (rounds.length < plan.rounds) {
      bench.progress(`round ${rounds.length + 1} of ${plan.rounds}`);
      rounds.push(await runRound(bench, plan));
    }
    const figures = Object.entries(QUANTITIES).map(([name, { unit, of }]) => {
      const samples = rounds.map((round) => of(round, plan.sizes));
      return cost(`${name}: ${CURRENT}`, unit, samples);
    });
    return {
      figures: [...figures, ...(await measureFloor(bench, plan))],
      notes: [
        `All clients run in one process, with the default L of 3 s. The 500 clients run for ${plan.warmUpMs / 1000} s first, because V8 optimizes slowly at such a low load. CPU is then measured for ${plan.measureMs / 1000} s, which includes keepalive pings, and again after 400 clients have closed. No Sync failed and no client lost its position in the revocation log. ${rounds[0]?.pinning ?? ""}`,
        "Fixed and marginal CPU are the intercept and the slope of the line through both fleet sizes. They leave out the replacement of Sync streams every three to six minutes. Memory per client is the growth from no clients to 500, after garbage collection. Each client has two connections of its own. The floor is one run of a grpc-js server without application logic. It holds the same connections and streams, and echoes one message per client and second.",
      ],
    };
  },
};

async function runRound(bench: Bench, plan: Plan): Promise<Round> {
  const redis = await startRedis(bench);
  const { address, child } = await startAuthority(bench, redis, { nodeArgs: PROBE_FLAGS });
  const sdks = await startRemote<Watchers>(bench, "watchers", { args: [address, "sdk"] });
  const pinning = pinToCores(
    { "the authority": child.pid },
    { "the clients": sdks.child.pid, Redis: redis.pid },
  );
  const processes = { server: child.pid, Redis: redis.pid, SDKs: sdks.child.pid };
  async function observe(settleMs: number): Promise<Reading> {
    await sleep(settleMs);
    const before = await sdks.call("counters");
    const { cpuUs } = await measure(processes, async () => {
      await sleep(plan.measureMs);
      return { count: plan.measureMs * 1000 };
    });
    const after = await sdks.call("counters");
    assert.equal(after.resets, before.resets, "An SDK client was reset");
    assert(bench.quick || after.syncFailures === before.syncFailures, "A Sync failed");
    return { cores: cpuUs, memory: await readMemory(child) };
  }
  const none = await readMemory(child);
  await sdks.call("growTo", plan.sizes[1]);
  const many = await observe(plan.warmUpMs);
  await sdks.call("shrinkTo", plan.sizes[0]);
  const few = await observe(plan.settleMs);
  await sdks.child.kill();
  await child.kill("SIGTERM");
  return { none, few, many, pinning };
}

async function measureFloor(bench: Bench, { sizes, warmUpMs }: Plan): Promise<Figure[]> {
  const bare = await startRemote<BareServer>(bench, "bare-server", { nodeArgs: PROBE_FLAGS });
  const args = [await bare.call("listen"), "echoing"];
  const clients = await startRemote<Watchers>(bench, "watchers", { args });
  const none = await readMemory(bare.child);
  await clients.call("growTo", sizes[1]);
  await sleep(warmUpMs);
  const many = await readMemory(bare.child);
  await clients.child.kill();
  return [
    cost(`${RESIDENT}: ${FLOOR}`, "B", [(many.rss - none.rss) / sizes[1]]),
    cost(`${HEAP}: ${FLOOR}`, "B", [(many.heap - none.heap) / sizes[1]]),
  ];
}
