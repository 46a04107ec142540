import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import type { Child } from "../../../test/kit/process/child.ts";
import { eventually } from "../../../test/kit/time/eventually.ts";
import { PROBE_FLAGS, readMemory } from "../../load/memory.ts";
import { DEFAULT_LIMITS } from "../../load/priority-calls.ts";
import type { BareServer } from "../../load/processes/bare-server.ts";
import type { LeanClients } from "../../load/processes/lean-clients.ts";
import type { Watchers } from "../../load/processes/watchers.ts";
import { startRemote } from "../../load/remote.ts";
import { pinToCores } from "../../runner/cores.ts";
import { formatNumber } from "../../runner/report/format.ts";
import { measure } from "../../runner/rounds.ts";
import type { Bench, Figure, Scenario } from "../../runner/scenario.ts";
import { startAuthority, startRedis } from "../../runner/servers.ts";
import { cost, count } from "../../runner/statistics.ts";

const FULL = { full: 500, lean: 4_500, rounds: 10, seconds: 60, freezeMs: 3_000 };
const QUICK = { full: 10, lean: 10, rounds: 1, seconds: 2, freezeMs: 100 };
const GROUP = 20;
const GROUP_PAUSE_MS = 400;
const CONNECTIONS_MAX = 15_000;
/** Flags that make full garbage collections rarer, and start no threads for them on the one core. */
const LARGE_HEAP_FLAGS = [
  "--max-semi-space-size=128",
  "--no-memory-reducer",
  "--single-threaded-gc",
];
const NODE_ARGS = [...PROBE_FLAGS, ...LARGE_HEAP_FLAGS, "--trace-gc"];
const RECOVERY_POLLING = { intervalMs: 0, timeoutMs: 120_000 };
const AUTHORITY = "authority";
const FLOOR = "bare grpc-js";
const ROWS = {
  serverCpu: "Server CPU",
  clientCpu: "CPU of all clients",
  memory: "Server memory for the clients",
  syncs: "Syncs",
  failed: "Failed Syncs",
  expired: "Expired leases among 5,000 idle clients",
  minutes: "Minutes with an expired lease",
  collections: "Full garbage collections",
  longest: "Main-thread time of the longest one",
  recovery: "Wait for recovery from a freeze, abandoned after 120 s",
};

interface Server {
  readonly name: string;
  readonly address: string;
  readonly child: Child;
  /** The processes on the server's core. */
  readonly core: Record<string, number>;
}

export const scenario: Scenario = {
  title: "Five thousand idle clients",
  question: "Do 5,000 idle clients stay fresh for ten minutes on one instance?",
  tables: [
    {
      heading: "Measurement",
      rows: Object.fromEntries(Object.values(ROWS).map((name) => [name, name])),
      columns: { Authority: `*: ${AUTHORITY}`, "Bare grpc-js": `*: ${FLOOR}` },
    },
  ],
  async run(bench) {
    const plan = bench.quick ? QUICK : FULL;
    const { full, lean, rounds, freezeMs } = plan;
    const redis = await startRedis(bench);
    const { address, child } = await startAuthority(bench, redis, {
      limits: { ...(bench.quick ? {} : DEFAULT_LIMITS), connections_max: CONNECTIONS_MAX },
      nodeArgs: NODE_ARGS,
    });
    const core = { "the server": child.pid, Redis: redis.pid };
    const real = await runFleet(bench, { name: AUTHORITY, address, child, core }, plan);
    const bare = await startRemote<BareServer>(bench, "bare-server", { nodeArgs: NODE_ARGS });
    const floor = await runFleet(
      bench,
      {
        name: FLOOR,
        address: await bare.call("listen"),
        child: bare.child,
        core: { "the server": bare.child.pid },
      },
      { ...plan, full: 0, lean: full + lean },
    );
    return {
      figures: [...real.figures, ...floor.figures],
      notes: [
        `One core cannot run 5,000 complete SDK clients. One process therefore runs ${formatNumber(full)} of them, and reads each one's state once a second. Each check that finds one not fresh counts as an expired lease. Another runs ${formatNumber(lean)} lean clients, which hold the same connections and streams, send the same renewals and pings, and count every lease that expires. They never fall back to unary calls. L is the default of 3 s. At most ${(1000 * GROUP) / GROUP_PAUSE_MS} clients start per second. ${real.pinning}`,
        "The bare grpc-js server is the floor. It answers every Sync at once with a fixed result, and all its clients are lean.",
        `Both servers run with \`${LARGE_HEAP_FLAGS.join(" ")}\`. After the ${rounds} minutes, each is frozen for ${freezeMs / 1000} s, and its recovery is checked once a second. The run raises \`connections_max\` to ${formatNumber(CONNECTIONS_MAX)}, and needs an open-file limit above that. Each client has two connections of its own, and the SDK clients share a third. No callers are configured. With callers, \`connections_per_caller_max\` and \`streams_per_peer_max\` would need raising too.`,
      ],
    };
  },
};

/** Starts the clients and observes them. Then ends them and the server. */
async function runFleet(
  bench: Bench,
  { name, address, child, core }: Server,
  { full, lean, rounds, seconds, freezeMs }: typeof FULL,
): Promise<{ figures: Figure[]; pinning: string }> {
  const sdks = await startRemote<Watchers>(bench, "watchers", { args: [address, "sdk"] });
  const others = await startRemote<LeanClients>(bench, "lean-clients", { args: [address] });
  const pids = [sdks.child.pid, others.child.pid];
  const pinning = pinToCores(core, { "the clients": pids });
  const empty = await readMemory(child);
  bench.progress(`${name}: starting ${full + lean} clients`);
  await startInGroups(full, (size) => sdks.call("growTo", size));
  await startInGroups(lean, (size) => others.call("growTo", size));
  async function untilFresh(): Promise<void> {
    await eventually(async () => {
      const { notFresh } = await sdks.call("checkFreshness", 1);
      const { expired } = await others.call("counters");
      assert(notFresh + expired === 0, `${notFresh} SDK and ${expired} lean clients are not fresh`);
      return true;
    }, RECOVERY_POLLING);
  }
  await untilFresh();
  const earlierOutput = child.stdout.length;
  const leanBefore = await others.call("counters");
  const before = await sdks.call("counters");
  const results: { expired: number; cpuUs: Record<string, number> }[] = [];
  let expiredTotal = 0;
  while (results.length < rounds) {
    bench.progress(`${name}: round ${results.length + 1} of ${rounds}, ${expiredTotal} expired`);
    const result = await measure({ server: child.pid, clients: pids }, async () => {
      const startMs = performance.now();
      const { lapses } = await others.call("counters");
      const { notFresh } = await sdks.call("checkFreshness", seconds);
      const expired = notFresh + (await others.call("counters")).lapses - lapses;
      return { expired, count: (performance.now() - startMs) * 1000 };
    });
    results.push(result);
    expiredTotal += result.expired;
  }
  const after = await sdks.call("counters");
  const leanAfter = await others.call("counters");
  const collectionsMs = fullCollectionsMs(child.stdout.slice(earlierOutput));
  child.pause();
  await sleep(freezeMs);
  child.resume();
  const resumedAtMs = performance.now();
  await untilFresh().catch(() => undefined);
  const recoveryMs = performance.now() - resumedAtMs;
  const loaded = await readMemory(child);
  for (const each of [sdks.child, others.child, child]) await each.kill();
  function cores(group: string): number[] {
    return results.map(({ cpuUs }) => cpuUs[group] ?? NaN);
  }
  const figures = [
    { ...count(ROWS.expired, expiredTotal), ...(name === AUTHORITY && { target: { atMost: 0 } }) },
    count(ROWS.minutes, results.filter(({ expired }) => expired > 0).length),
    count(ROWS.collections, collectionsMs.length),
    cost(ROWS.longest, "ms", [Math.max(0, ...collectionsMs)]),
    cost(ROWS.recovery, "ms", [recoveryMs]),
    cost(ROWS.serverCpu, "cores", cores("server")),
    cost(ROWS.clientCpu, "cores", cores("clients")),
    cost(ROWS.memory, "MB", [(loaded.rss - empty.rss) / 1e6]),
    count(ROWS.syncs, after.syncs - before.syncs + leanAfter.syncs - leanBefore.syncs),
    count(
      ROWS.failed,
      after.syncFailures - before.syncFailures + leanAfter.lateSyncs - leanBefore.lateSyncs,
    ),
  ];
  return { figures: figures.map((it) => ({ ...it, name: `${it.name}: ${name}` })), pinning };
}

/** A start is much more expensive than a renewal, so the clients start in small groups. */
async function startInGroups(
  total: number,
  growTo: (size: number) => Promise<void>,
): Promise<void> {
  for (let size = GROUP; size < total + GROUP; size += GROUP) {
    await growTo(Math.min(size, total));
    await sleep(GROUP_PAUSE_MS);
  }
}

/** Returns the pause plus the marking steps of each full collection in the output of `--trace-gc`. */
function fullCollectionsMs(output: string): number[] {
  const lines = output.matchAll(
    /Mark-Compact.*? MB, ([\d.]+) \/ [\d.]+ ms +(?:\(\+ ([\d.]+) ms)?/g,
  );
  return [...lines].map(([, pauseMs, stepsMs = 0]) => Number(pauseMs) + Number(stepsMs));
}
