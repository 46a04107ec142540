import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { type Memory, MEMORY_FLAGS, readMemory } from "../../load/memory.ts";
import type { SoakLoad } from "../../load/processes/soak-load.ts";
import { startRemote } from "../../load/remote.ts";
import type { Bench, Findings, Scenario } from "../../runner/scenario.ts";
import { startAuthority, startRedis } from "../../runner/servers.ts";
import { cost, fitSlope } from "../../runner/statistics.ts";

/**
 * The share of readings that the fit ignores, while the instance collects five minutes of events.
 */
const WARM_UP_SHARE = 1 / 2;
/** The sessions that are created, rotated and revoked in a second. */
const LIFECYCLES_PER_SECOND = 20;
const LABELS = { server: "Authority", SDK: "SDK", rss: "resident memory", heap: "heap" };

export const scenario: Scenario = {
  title: "Memory",
  question: "Does memory level off under load?",
  options: {
    minutes: { type: "string", description: "the length of the run, at least 10", default: "10" },
  },
  run: soak,
};

async function soak(bench: Bench): Promise<Findings> {
  const minutes = Number(bench.options["minutes"]);
  assert(minutes >= 10, "--minutes must be at least 10");
  const [sampleCount, intervalMs] = bench.quick ? [16, 200] : [60, minutes * 1_000];
  const { address, child } = await startAuthority(bench, await startRedis(bench), {
    env: { COATCHECK_MAX_STALENESS: "10s" },
    // The default ring would still be filling at the end.
    limits: { watch_ring_events: 256 },
    nodeArgs: MEMORY_FLAGS,
  });
  const options = { args: [address, String(LIFECYCLES_PER_SECOND)], nodeArgs: MEMORY_FLAGS };
  const load = await startRemote<SoakLoad>(bench, "soak-load", options);
  const startMs = performance.now();
  const readings: { minute: number; server: Memory; SDK: Memory }[] = [];
  for (let sample = 1; sample <= sampleCount; sample += 1) {
    await sleep(Math.max(0, startMs + sample * intervalMs - performance.now()));
    const minute = (performance.now() - startMs) / 60_000;
    readings.push({ minute, server: await readMemory(child), SDK: await readMemory(load.child) });
    if (sample % 6 === 0) bench.progress(`minute ${minute.toFixed(1)}`);
  }
  const { lifecycles, validations, watchers, unavailable } = await load.call("counts");
  assert(
    bench.quick || Math.min(lifecycles, validations, watchers) > 0,
    "A part of the load did not run",
  );
  const lines = (["server", "SDK"] as const).flatMap((process) =>
    (["rss", "heap"] as const).map((kind) => {
      const series = `${LABELS[process]} ${LABELS[kind]}`;
      const points = readings.map((at) => ({ series, x: at.minute, y: at[process][kind] / 1e6 }));
      return { series, kind, points, ...fitSlope(points.slice(sampleCount * WARM_UP_SHARE)) };
    }),
  );
  return {
    figures: lines.flatMap(({ series, kind, points, slope, upper }) => [
      {
        ...cost(`${series}: growth, upper 95% confidence bound`, "MB/min", [upper]),
        ...(kind === "rss" && { target: { atMost: 1 } }),
      },
      cost(`${series}: growth`, "MB/min", [slope]),
      cost(`${series}: at the end`, "MB", [points.at(-1)?.y ?? NaN]),
    ]),
    plots: [
      {
        title: "Memory after garbage collection",
        x: { title: "Minutes" },
        y: { title: "MB" },
        points: lines.flatMap(({ points }) => points),
      },
    ],
    notes: [
      `The load generator created, rotated and revoked ${formatCount(lifecycles)} sessions (${formatCount((LIFECYCLES_PER_SECOND * sampleCount * intervalMs) / 1000)} were planned), and a second client checked each step. Another ${formatCount(validations)} validations were correct, and ${formatCount(watchers)} short-lived clients each connected, received a revocation and closed. During the run, ${unavailable} validations returned \`unavailable\` and needed a retry.`,
      "Memory growth is the slope of a line fitted to the second half of the run. The first half is excluded, because the caches (500 entries) and event buffers (256 events) are still filling. The instance also retains five minutes of revocations, to replay them after a Redis failover.",
    ],
  };
}

function formatCount(count: number): string {
  return count.toLocaleString("en-US");
}
