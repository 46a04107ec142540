import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { startAuthority, startRedis } from "../../core/deployment.js";
import type { Bench, Figure, Findings, Scenario } from "../../core/scenario.js";
import { ratio } from "../../core/statistics.js";
import { cost } from "../../fleet/figures.js";
import { type Memory, MEMORY_FLAGS, readMemory } from "../../fleet/memory.js";
import type { SoakLoad } from "../../fleet/processes/soak-load.js";
import { startRemote } from "../../fleet/remote.js";
import { type SessionBytes, storeSessions } from "../../fleet/session-bytes.js";
import { fitSlope } from "../../fleet/slope.js";
import { attributesOf, DEVICE } from "../../lib/own-redis.js";

/** The share of the readings that is left out: a replica keeps five minutes of events. */
const WARM_UP_SHARE = 1 / 2;
/** The sessions that are created, rotated and revoked in a second. */
const LIVES_PER_SECOND = 20;

export const scenario: Scenario = {
  question: "Does memory grow in ten minutes of load, and what is left of a session in Redis then?",
  async run(bench) {
    const count = bench.quick ? 100 : 10_000;
    bench.progress(`creating twice ${count} sessions`);
    const plain = await storeSessions(bench, count, {});
    const plainAtFirst = await plain();
    const attributes = Object.fromEntries(attributesOf(200));
    const usual = await storeSessions(bench, count, { device: DEVICE, attributes });
    const usualAtFirst = await usual();
    const { figures, plots, notes } = await soak(bench);
    return {
      figures: [
        ...figures,
        ...bytesFigures("no attributes", [plainAtFirst, await plain()], { atMost: 1_000 }),
        ...bytesFigures("a device and 200 B", [usualAtFirst, await usual()]),
      ],
      plots,
      notes: [
        ...notes,
        `${count} sessions of each shape lay in a deployment of their own meanwhile. Their bytes are the growth of used_memory, so every record counts.`,
      ],
    };
  },
};

async function soak(bench: Bench): Promise<Required<Findings>> {
  const [turns, intervalMs] = bench.quick ? [16, 200] : [60, 10_000];
  const { address, child } = await startAuthority(bench, await startRedis(bench), {
    env: { COATCHECK_MAX_STALENESS: "10s" },
    // The default ring would still be filling at the end.
    limits: { watch_ring_events: 256 },
    nodeArgs: MEMORY_FLAGS,
  });
  const options = { args: [address, String(LIVES_PER_SECOND)], nodeArgs: MEMORY_FLAGS };
  const load = await startRemote<SoakLoad>(bench, "soak-load", options);
  const startMs = performance.now();
  const readings: { minute: number; server: Memory; SDK: Memory }[] = [];
  for (let turn = 1; turn <= turns; turn += 1) {
    await sleep(Math.max(0, startMs + turn * intervalMs - performance.now()));
    const minute = (performance.now() - startMs) / 60_000;
    readings.push({ minute, server: await readMemory(child), SDK: await readMemory(load.child) });
    if (turn % 6 === 0) bench.progress(`minute ${minute.toFixed(1)}`);
  }
  const { lives, validations, watchers, unavailable } = await load.call("counts");
  assert(
    bench.quick || Math.min(lives, validations, watchers) > 0,
    "A part of the load did not run",
  );
  const lines = (["server", "SDK"] as const).flatMap((process) =>
    (["rss", "heap"] as const).map((kind) => {
      const series = `${kind} of the ${process}`;
      const points = readings.map((at) => ({ series, x: at.minute, y: at[process][kind] / 1e6 }));
      return { series, kind, points, ...fitSlope(points.slice(turns * WARM_UP_SHARE)) };
    }),
  );
  return {
    figures: lines.flatMap(({ series, kind, points, slope, upper }) => [
      {
        ...cost(`${series}: upper 95 % bound of its slope`, "MB/min", [upper]),
        ...(kind === "rss" && { target: { row: "k", atMost: 1 } }),
      },
      cost(`${series}: slope`, "MB/min", [slope]),
      cost(`${series}: at the end`, "MB", [points.at(-1)?.y ?? NaN]),
    ]),
    plots: [
      {
        title: "Memory after garbage collection",
        x: { title: "minutes" },
        y: { title: "MB" },
        points: lines.flatMap(({ points }) => points),
      },
    ],
    notes: [
      `${lives} of ${(LIVES_PER_SECOND * turns * intervalMs) / 1000} planned sessions were created, rotated and revoked, and checked by a second SDK after each step. ${validations} other validations were right, and ${watchers} SDKs came, heard of a revocation and went. ${unavailable} answers were "unavailable", and were asked for again.`,
      "The slope leaves out the first half, in which a replica gathers the five minutes of events that it keeps for a failover. Caches of 500 entries and rings of 256 events are full by then, if the machine kept up with the plan.",
    ],
  };
}

function bytesFigures(
  shape: string,
  [atFirst, later]: readonly [SessionBytes, SessionBytes],
  bound = {},
): Figure[] {
  const name = `Redis for a session with ${shape}`;
  const first = cost(`${name}: at first`, "B", [atFirst.all]);
  const lasting = cost(`${name}: after 10 minutes`, "B", [later.all]);
  return [
    first,
    { ...lasting, target: { row: "n", ...bound } },
    cost(`${name}: audit trail in that`, "B", [later.audit]),
    ratio(`${name}: after 10 minutes / at first`, [lasting, first], { row: "n" }),
  ];
}
