import { setTimeout as sleep } from "node:timers/promises";

import { MEMORY_FLAGS, readMemory } from "../../load/memory.ts";
import type { Logouts } from "../../load/processes/logouts.ts";
import { startRemote } from "../../load/remote.ts";
import { formatNumber } from "../../runner/report/format.ts";
import type { Bench, Scenario } from "../../runner/scenario.ts";
import { deploymentOf, startAuthority } from "../../runner/servers.ts";
import { cost, count, fitSlope } from "../../runner/statistics.ts";

const FULL = { clients: 500, faultIntervalMs: 15_000, freezeMs: 5_000, minutes: 60 };
const QUICK = { clients: 5, faultIntervalMs: 300, freezeMs: 50, minutes: 0 };
/**
 * A cycle has each fault once, and takes at least 105 s. A client remembers the leases of its last
 * nine resets. In an instance, Node retains an empty list for the age timer of each closed
 * connection until that timer would have fired, which is after up to 33 minutes.
 */
const WARM_UP_CYCLES = 19;
const CYCLES_MIN = WARM_UP_CYCLES + 8;
/** A client has recorded this many revocations after 100 s. */
const CACHE_ENTRIES_MAX = 100;
const SERIES = ["Authority resident memory", "Authority heap", "SDK resident memory", "SDK heap"];
/** The run fails unless the upper confidence bound of a heap's growth is within this, in MB/min. */
const GROWTH_MAX: Readonly<Record<string, number>> = { "Authority heap": 0.2, "SDK heap": 1 };
const COUNTS = {
  logins: "Logins",
  writes: "Writes",
  revocations: "Revocations",
  failedCalls: "Calls that failed and were repeated",
  cachedEntries: "Cache entries that a revocation had to end",
} as const;
const LATEST = "Latest acceptance after a revocation";

export const scenario: Scenario = {
  title: "A fleet under faults",
  question: "Does a large fleet keep the bound during faults, and does its memory level off?",
  tables: [
    {
      heading: "Measurement",
      rows: Object.fromEntries([...Object.values(COUNTS), LATEST].map((it) => [it, it])),
      columns: { Result: "*" },
    },
    {
      heading: "Memory",
      rows: Object.fromEntries(SERIES.map((name) => [name, name])),
      columns: {
        "At the end": "*: at the end",
        Growth: "*: growth",
        "Upper 95% confidence bound": "*: upper bound",
      },
    },
  ],
  async run(bench) {
    const { clients, faultIntervalMs, freezeMs, minutes } = bench.quick ? QUICK : FULL;
    const { faults, fleet, steady } = await startFleet(bench, { clients, freezeMs });
    const startMs = performance.now();
    const points: { series: string; x: number; y: number }[] = [];
    let cycle = 0;
    while (cycle < CYCLES_MIN || performance.now() - startMs < minutes * 60_000) {
      cycle += 1;
      for (const [name, inject] of bench.quick && cycle > 1 ? [] : faults) {
        bench.progress(`cycle ${cycle}: ${name}`);
        const interval = sleep(faultIntervalMs);
        await inject();
        await Promise.all([fleet.call("untilFresh"), interval]);
      }
      const memories = await Promise.all(
        [steady, fleet.child].map((it) => readMemory(it, "released")),
      );
      const x = (performance.now() - startMs) / 60_000;
      const bytes = memories.flatMap(({ rss, heap }) => [rss, heap]);
      points.push(...SERIES.map((series, at) => ({ series, x, y: (bytes[at] ?? NaN) / 1e6 })));
      bench.progress(`MB: ${bytes.map((each) => (each / 1e6).toFixed(1)).join(", ")}`);
    }
    const lines = SERIES.map((name) => {
      const line = points.filter(({ series }) => series === name);
      return { name, last: line.at(-1)?.y ?? NaN, ...fitSlope(line.slice(WARM_UP_CYCLES)) };
    });
    const growing = lines.filter(({ name, upper }) => !(upper <= (GROWTH_MAX[name] ?? Infinity)));
    const counts = await fleet.call("counts");
    return {
      figures: [
        { ...count("Acceptances past the bound", counts.lateAcceptances), target: { atMost: 0 } },
        ...Object.entries(COUNTS).map(([key, name]) =>
          count(name, counts[key as keyof typeof COUNTS]),
        ),
        cost(LATEST, "ms", [counts.lastAcceptanceMs]),
        ...lines.flatMap(({ name, last, slope, upper }) => [
          cost(`${name}: growth`, "MB/min", [slope]),
          cost(`${name}: upper bound`, "MB/min", [upper]),
          cost(`${name}: at the end`, "MB", [last]),
        ]),
      ],
      plots: [
        {
          title: "Memory after garbage collection",
          x: { title: "Minutes" },
          y: { title: "MB" },
          points,
        },
      ],
      violations: [
        ...(counts.lateAcceptances > 0 ? ["A cache accepted a session past the bound"] : []),
        ...(bench.quick ? [] : growing.map(({ name }) => `${name} did not level off`)),
      ],
      notes: [
        `One process runs ${formatNumber(clients)} SDK clients against two instances, with the default L of 3 s. Once a second, a user logs in and changes the session, 25 clients cache it, and it is revoked L later. Their caches are then checked for 3 L. These faults follow each other, at least ${faultIntervalMs / 1000} s apart, in ${cycle} cycles: ${faults.map(([name]) => name).join("; ")}. A freeze or a cut lasts ${freezeMs / 1000} s. After each fault, every client became fresh again.`,
        `Memory is read after each cycle, for the instance that is never restarted and for the process with all clients, after V8 has released its unused pages. Growth is the slope of a line fitted to the readings after the first ${WARM_UP_CYCLES} cycles. The buffers have stopped growing by then: the clients have a \`cacheEntriesMax\` of ${CACHE_ENTRIES_MAX}, each restart of Redis empties the instance's event buffers, and the timers of the first closed connections have expired.`,
      ],
    };
  },
};

async function startFleet(
  bench: Bench,
  { clients, freezeMs }: { clients: number; freezeMs: number },
) {
  const config = { appendonly: "yes", appendfsync: "always" };
  const redis = await deploymentOf(bench).startRedis({ config });
  const link = await deploymentOf(bench).startProxy(redis);
  const steady = await startAuthority(
    bench,
    { url: `redis://${link.address}` },
    { nodeArgs: MEMORY_FLAGS },
  );
  let other = await startAuthority(bench, redis);
  const args = [
    `ipv4:${steady.address},${other.address}`,
    String(clients),
    String(CACHE_ENTRIES_MAX),
  ];
  const fleet = await startRemote<Logouts>(bench, "logouts", { args, nodeArgs: MEMORY_FLAGS });
  async function freeze(pid: number): Promise<void> {
    process.kill(pid, "SIGSTOP");
    await sleep(freezeMs);
    process.kill(pid, "SIGCONT");
  }
  async function cutOff(): Promise<void> {
    link.blackhole();
    await sleep(freezeMs);
    link.heal();
  }
  async function restart(signal: "SIGKILL" | "SIGTERM"): Promise<void> {
    await other.child.kill(signal);
    other = await startAuthority(bench, redis, { port: other.port });
  }
  const faults: [string, () => Promise<void>][] = [
    ["an instance freezes", () => freeze(steady.child.pid)],
    ["an instance is killed and restarted", () => restart("SIGKILL")],
    ["Redis freezes", () => freeze(redis.pid)],
    ["an instance is cut off from Redis", cutOff],
    ["the clients freeze", () => freeze(fleet.child.pid)],
    ["Redis is killed and restarted", () => redis.restart()],
    // This is last, so that the measured instance has every client's stream at each reading.
    ["an instance is drained and restarted", () => restart("SIGTERM")],
  ];
  return { faults, fleet, steady: steady.child };
}
