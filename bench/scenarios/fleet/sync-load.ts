import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { MEMORY_FLAGS, readMemory } from "../../load/memory.js";
import type { Watchers } from "../../load/processes/watchers.js";
import { startRemote } from "../../load/remote.js";
import { interleave, measure, throughputFigures } from "../../runner/rounds.js";
import type { Scenario } from "../../runner/scenario.js";
import { startAuthority, startRedis } from "../../runner/servers.js";
import { cost } from "../../runner/statistics.js";

/** The staleness bound L. At the default of 3 s, one process could not run 2,000 SDK clients. */
const BOUND_MS = 10_000;

export const scenario: Scenario = {
  title: "Idle clients",
  question: "What do 2,000 idle clients cost an authority instance and Redis?",
  tables: [
    {
      heading: "Clients",
      rows: {
        "500": "500",
        "2000": "2,000",
      },
      columns: {
        "Syncs per second": "Syncs of * SDKs",
        "Authority CPU per Sync": "Syncs of * SDKs: CPU of server",
        "Redis CPU per Sync": "Syncs of * SDKs: CPU of Redis",
      },
    },
    {
      heading: "Memory in the instance",
      rows: {
        rss: "Resident memory",
        heap: "Heap",
      },
      columns: {
        "Per client": "* of the instance per SDK client",
      },
    },
  ],
  async run(bench) {
    const redis = await startRedis(bench);
    const boundMs = bench.quick ? 3_000 : BOUND_MS;
    const { address, child } = await startAuthority(bench, redis, {
      env: { COATCHECK_MAX_STALENESS: String(boundMs) },
      nodeArgs: MEMORY_FLAGS,
    });
    const sdks = await startRemote<Watchers>(bench, "watchers", { args: [address, "sdk"] });
    const processes = { server: child.pid, Redis: redis.pid, SDKs: sdks.child.pid };
    let failures = 0;
    async function observe(size: number) {
      bench.progress(`${size} SDKs`);
      await sdks.call("growTo", size);
      const { syncs } = await interleave(bench, 3, {
        syncs: () =>
          measure(processes, async () => {
            const before = await sdks.call("counters");
            await sleep(boundMs / 3);
            const after = await sdks.call("counters");
            assert.equal(after.resets, before.resets, "An SDK client was reset");
            const failed = after.syncFailures - before.syncFailures;
            failures += failed;
            return { count: after.syncs - before.syncs - failed };
          }),
      });
      await sdks.call("untilStreaming");
      return { size, syncs, memory: await readMemory(child) };
    }
    const few = await observe(bench.quick ? 10 : 500);
    const many = await observe(bench.quick ? 40 : 2_000);
    return {
      figures: [
        ...[few, many].flatMap(({ size, syncs }) =>
          throughputFigures({ [`Syncs of ${size} SDKs`]: syncs }),
        ),
        ...(["heap", "rss"] as const).map((kind) =>
          cost(`${kind} of the instance per SDK client`, "B", [
            (many.memory[kind] - few.memory[kind]) / (many.size - few.size),
          ]),
        ),
      ],
      notes: [
        `L is ${boundMs / 1000} s. Each client polls for missed revocations with Sync requests. CPU per Sync is the process's total CPU time divided by the number of successful Sync requests. It therefore includes background work, such as stream progress messages, pings and reads of the revocation log. There were ${failures} failed Sync requests. No client lost its position in the revocation log. Afterwards, every client had an open watch stream and a valid cache lease.`,
        "Memory per client is calculated from the difference in memory between the two client counts, measured after garbage collection. Each client has one watch stream and two connections.",
      ],
    };
  },
};
