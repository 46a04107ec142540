import { startAuthority, startRedis } from "../../core/deployment.js";
import { interleave, measure, rates, throughputFigures } from "../../core/rounds.js";
import type { Scenario } from "../../core/scenario.js";
import { ratio } from "../../core/statistics.js";
import { cost, latency } from "../../fleet/figures.js";
import { timeEach } from "../../fleet/load.js";
import type { ColdSdk } from "../../fleet/processes/cold-sdk.js";
import { startRemote } from "../../fleet/remote.js";
import { LONGEST_BOUND } from "../../fleet/sdk.js";
import { formatNumber } from "../../report/format.js";

export const scenario: Scenario = {
  title: "Cache misses",
  question:
    "How fast does the SDK fill an empty cache, and how much memory does a cached session use?",
  tables: [
    {
      heading: "256 concurrent cache misses",
      rows: {
        "batching on": "With batching (the default)",
        "batching off": "With `batching: false`",
      },
      columns: {
        "Validations per second": "*",
      },
    },
    {
      heading: "One call at a time",
      rows: {
        miss: "`validate` that misses the cache",
        create: "`create`",
        "PING of Redis": "Redis `PING`, for comparison",
      },
      columns: {
        p50: "single *, p50",
        p99: "single *, p99",
      },
    },
    {
      heading: "Memory in the SDK",
      rows: {
        "heap of a cached entry": "One cached session",
      },
      columns: {
        Heap: "*",
      },
    },
  ],
  async run(bench) {
    const count = bench.quick ? 256 : 5_120;
    const redis = await startRedis(bench);
    const { address, child } = await startAuthority(bench, redis, { env: LONGEST_BOUND });
    const args = [address, String(count)];
    const service = await startRemote<ColdSdk>(bench, "cold-sdk", { args });
    const processes = { service: service.child.pid, server: child.pid, Redis: redis.pid };
    async function validate(batching: boolean) {
      await service.call("renew", batching);
      return await measure(processes, () => service.call("validate", { count, width: 256 }));
    }
    const rounds = await interleave(bench, 5, {
      "batching on": () => validate(true),
      "batching off": () => validate(false),
    });
    const calls = bench.quick ? 10 : 300;
    const lone = await interleave(bench, 3, {
      miss: () => service.call("timeMisses", calls),
      create: () => service.call("timeCreations", calls),
      "PING of Redis": () => timeEach(calls, () => redis.admin.ping()),
    });
    const { memory } = await interleave(bench, 3, {
      async memory() {
        await service.call("renew", true);
        return await service.call("weigh");
      },
    });
    return {
      figures: [
        ratio(
          "Rate of cache misses with batching, relative to no batching",
          rates(rounds, "batching on", "batching off"),
          { atLeast: 4 },
        ),
        ...throughputFigures(rounds),
        ...Object.entries(lone).flatMap(([name, times]) =>
          [50, 99].map((percent) => latency(`single ${name}`, times, percent)),
        ),
        cost(
          "heap of a cached entry",
          "B",
          memory.map(({ entry }) => entry),
        ),
        cost(
          "heap of the session in it",
          "B",
          memory.map(({ session }) => session),
        ),
      ],
      notes: [
        `A new client validates ${formatNumber(count)} sessions once each. Every result came from the authority and was valid for the right subject. The memory of a cached session includes its token digest, log revisions, index entries and one activity record that has not been reported yet.`,
      ],
    };
  },
};
