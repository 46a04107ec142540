import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { eventually } from "../../../test/kit/time/eventually.js";
import { PROBE_FLAGS, readMemory } from "../../load/memory.js";
import { DEFAULT_LIMITS } from "../../load/priority-calls.js";
import type { LeanClients } from "../../load/processes/lean-clients.js";
import type { Watchers } from "../../load/processes/watchers.js";
import { startRemote } from "../../load/remote.js";
import { pinToCores } from "../../runner/cores.js";
import { formatNumber } from "../../runner/report/format.js";
import { measure } from "../../runner/rounds.js";
import type { Scenario } from "../../runner/scenario.js";
import { startAuthority, startRedis } from "../../runner/servers.js";
import { cost, count } from "../../runner/statistics.js";

const FULL = { full: 1_000, lean: 4_000, rounds: 10, seconds: 60, freezeMs: 3_000 };
const QUICK = { full: 10, lean: 10, rounds: 1, seconds: 2, freezeMs: 100 };
const GROUP = 20;
const GROUP_PAUSE_MS = 400;
const CONNECTIONS_MAX = 15_000;
/** Flags that make full garbage collections rarer. */
const LARGE_HEAP_FLAGS = ["--max-semi-space-size=128", "--no-memory-reducer"];
const RECOVERY_POLLING = { intervalMs: 0, timeoutMs: 120_000 };
const RECOVERY = "Wait for recovery from a freeze, abandoned after 120 s";
const ROWS = [
  "Authority CPU",
  "Redis CPU",
  "CPU of all clients",
  "Authority memory for the clients",
  "Syncs",
  "Failed Syncs",
  "Minutes with an expired lease",
  "Full garbage collections",
  "Main-thread time of the longest one",
  RECOVERY,
];

export const scenario: Scenario = {
  title: "Five thousand idle clients",
  question: "Do 5,000 idle clients stay fresh for ten minutes on one instance?",
  tables: [
    {
      heading: "Measurement",
      rows: Object.fromEntries(ROWS.map((name) => [name, name])),
      columns: { Result: "*" },
    },
  ],
  async run(bench) {
    const { full, lean, rounds, seconds, freezeMs } = bench.quick ? QUICK : FULL;
    const redis = await startRedis(bench);
    const { address, child } = await startAuthority(bench, redis, {
      limits: { ...(bench.quick ? {} : DEFAULT_LIMITS), connections_max: CONNECTIONS_MAX },
      nodeArgs: [...PROBE_FLAGS, ...LARGE_HEAP_FLAGS, "--trace-gc"],
    });
    const sdks = await startRemote<Watchers>(bench, "watchers", { args: [address, "sdk"] });
    const others = await startRemote<LeanClients>(bench, "lean-clients", { args: [address] });
    const pids = [sdks.child.pid, others.child.pid];
    const pinning = pinToCores(
      { "the authority": child.pid, Redis: redis.pid },
      { "the clients": pids },
    );
    const processes = { server: child.pid, Redis: redis.pid, SDKs: pids };
    const empty = await readMemory(child);
    bench.progress(`starting ${full + lean} clients`);
    await startInGroups(full, (size) => sdks.call("growTo", size));
    await startInGroups(lean, (size) => others.call("growTo", size));
    async function untilFresh(): Promise<void> {
      await eventually(async () => {
        const { notFresh } = await sdks.call("checkFreshness", 1);
        const { expired } = await others.call("counters");
        assert(
          notFresh + expired === 0,
          `${notFresh} SDK and ${expired} lean clients are not fresh`,
        );
        return true;
      }, RECOVERY_POLLING);
    }
    await untilFresh();
    const earlierOutput = child.stdout.length;
    const leanBefore = await others.call("counters");
    const before = await sdks.call("counters");
    const results: { checks: number; expired: number; cpuUs: Record<string, number> }[] = [];
    while (results.length < rounds) {
      bench.progress(
        `round ${results.length + 1} of ${rounds}, ${total("expired")} leases expired`,
      );
      results.push(
        await measure(processes, async () => {
          const startMs = performance.now();
          const { lapses } = await others.call("counters");
          const { checks, notFresh } = await sdks.call("checkFreshness", seconds);
          const expired = notFresh + (await others.call("counters")).lapses - lapses;
          return { checks, expired, count: (performance.now() - startMs) * 1000 };
        }),
      );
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
    function total(name: "checks" | "expired"): number {
      return results.reduce((sum, result) => sum + result[name], 0);
    }
    function cores(name: string): number[] {
      return results.map(({ cpuUs }) => cpuUs[name] ?? NaN);
    }
    return {
      figures: [
        {
          ...count("Expired leases among 5,000 idle clients", total("expired")),
          target: { atMost: 0 },
        },
        count("Minutes with an expired lease", results.filter(({ expired }) => expired > 0).length),
        count("Full garbage collections", collectionsMs.length),
        cost("Main-thread time of the longest one", "ms", [Math.max(0, ...collectionsMs)]),
        cost(RECOVERY, "ms", [recoveryMs]),
        cost("Authority CPU", "cores", cores("server")),
        cost("Redis CPU", "cores", cores("Redis")),
        cost("CPU of all clients", "cores", cores("SDKs")),
        cost("Authority memory for the clients", "MB", [(loaded.rss - empty.rss) / 1e6]),
        count("Syncs", after.syncs - before.syncs + leanAfter.syncs - leanBefore.syncs),
        count(
          "Failed Syncs",
          after.syncFailures - before.syncFailures + leanAfter.lateSyncs - leanBefore.lateSyncs,
        ),
      ],
      notes: [
        `One core cannot run 5,000 complete SDK clients. One process therefore runs ${formatNumber(full)} of them, and reads each one's state once a second (${total("checks").toLocaleString("en-US")} checks). Another runs ${formatNumber(lean)} lean clients, which hold the same connections and streams, send the same renewals and pings, and count every lease that expires. L is the default of 3 s. At most ${(1000 * GROUP) / GROUP_PAUSE_MS} clients start per second. ${pinning}`,
        `The authority runs with \`${LARGE_HEAP_FLAGS.join(" ")}\`. After the ${rounds} minutes, it is frozen for ${freezeMs / 1000} s, and the wait for its recovery ends after ${RECOVERY_POLLING.timeoutMs / 1000} s. The run raises \`connections_max\` to ${formatNumber(CONNECTIONS_MAX)}, and needs an open-file limit above that. Each client has two connections of its own, and the SDK clients share a third. No callers are configured. With callers, \`connections_per_caller_max\` and \`streams_per_peer_max\` would need raising too.`,
      ],
    };
  },
};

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
