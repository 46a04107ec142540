import { setTimeout as sleep } from "node:timers/promises";

import { MEMORY_FLAGS, readMemory } from "../../load/memory.js";
import type { Logouts } from "../../load/processes/logouts.js";
import { startRemote } from "../../load/remote.js";
import { formatNumber } from "../../runner/report/format.js";
import type { Bench, Scenario } from "../../runner/scenario.js";
import { deploymentOf, startAuthority } from "../../runner/servers.js";
import { cost, count, fitSlope } from "../../runner/statistics.js";

const FULL = { clients: 500, rounds: 45, roundMs: 60_000, freezeMs: 5_000 };
const QUICK = { clients: 5, rounds: 16, roundMs: 300, freezeMs: 50 };
const SERIES = ["Authority resident memory", "Authority heap", "SDK resident memory", "SDK heap"];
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
  question: "Does a large fleet keep the bound and its memory during 45 minutes of faults?",
  tables: [
    {
      heading: "Measurement",
      rows: Object.fromEntries([...Object.values(COUNTS), LATEST].map((it) => [it, it])),
      columns: { Result: "*" },
    },
    {
      heading: "Memory",
      rows: Object.fromEntries(SERIES.map((name) => [name, name])),
      columns: { "At the end": "*: at the end", Growth: "*: growth" },
    },
  ],
  async run(bench) {
    const { clients, rounds, roundMs, freezeMs } = bench.quick ? QUICK : FULL;
    const { faults, fleet, steady } = await startFleet(bench, { clients, freezeMs });
    const startMs = performance.now();
    const points: { series: string; x: number; y: number }[] = [];
    for (let round = 0; round < rounds; round += 1) {
      const [name, inject] = faults[round % faults.length] ?? [];
      bench.progress(`round ${round + 1} of ${rounds}: ${name}`);
      if (!bench.quick || round < faults.length) await inject?.();
      await fleet.call("untilFresh");
      await sleep(Math.max(0, startMs + (round + 1) * roundMs - performance.now()));
      const memories = [await readMemory(steady), await readMemory(fleet.child)];
      const x = (performance.now() - startMs) / 60_000;
      const bytes = memories.flatMap(({ rss, heap }) => [rss, heap]);
      points.push(...SERIES.map((series, at) => ({ series, x, y: (bytes[at] ?? NaN) / 1e6 })));
    }
    const counts = await fleet.call("counts");
    return {
      figures: [
        { ...count("Acceptances past the bound", counts.lateAcceptances), target: { atMost: 0 } },
        ...Object.entries(COUNTS).map(([key, name]) =>
          count(name, counts[key as keyof typeof COUNTS]),
        ),
        cost(LATEST, "ms", [counts.lastAcceptanceMs]),
        ...SERIES.flatMap((name) => {
          const line = points.filter(({ series }) => series === name);
          return [
            cost(`${name}: growth`, "MB/min", [fitSlope(line.slice(rounds / 3)).slope]),
            cost(`${name}: at the end`, "MB", [line.at(-1)?.y ?? NaN]),
          ];
        }),
      ],
      plots: [
        {
          title: "Memory after garbage collection",
          x: { title: "Minutes" },
          y: { title: "MB" },
          points,
        },
      ],
      violations: counts.lateAcceptances > 0 ? ["A cache accepted a session past the bound"] : [],
      notes: [
        `One process runs ${formatNumber(clients)} SDK clients against two instances, with the default L of 3 s. Once a second, a user logs in and changes the session, 25 clients cache it, and it is revoked L later. Their caches are then checked for 3 L. Every minute brings the next of these faults: ${faults.map(([name]) => name).join("; ")}. A freeze or a cut lasts ${freezeMs / 1000} s. After each fault, every client became fresh again.`,
        "Memory growth is the slope of a line fitted to the last two thirds of the run, for the instance that is never restarted and for the process with all clients. The clients' records of revoked sessions and the instance's event buffers are bounded, but do not fill up in this time.",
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
  const args = [`ipv4:${steady.address},${other.address}`, String(clients)];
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
    ["an instance is drained and restarted", () => restart("SIGTERM")],
    ["an instance is cut off from Redis", cutOff],
    ["the clients freeze", () => freeze(fleet.child.pid)],
    ["Redis is killed and restarted", () => redis.restart()],
  ];
  return { faults, fleet, steady: steady.child };
}
