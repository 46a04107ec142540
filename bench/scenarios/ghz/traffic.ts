import { bySecond, latencyOf } from "#server/cli/load/latencies.js";
import { readCounts } from "#server/cli/load/outcomes.js";
import { runLoad } from "#server/cli/load/run-load.js";
import { seedLoad } from "#server/cli/load/seed-load.js";

import { eventually } from "../../../test/kit/time/eventually.js";
import { durationFlags, provideGhz } from "../../load/ghz-rounds.js";
import { startInstance } from "../../load/instance.js";
import { startCpuCount } from "../../runner/cpu.js";
import { formatNumber } from "../../runner/report/format.js";
import type { Scenario } from "../../runner/scenario.js";
import { cost } from "../../runner/statistics.js";

export const scenario: Scenario = {
  title: "Mixed and rising load",
  question:
    "How does an authority instance handle many open streams, mixed calls and a rising load?",
  tables: [
    {
      heading: "Workload",
      rows: {
        watch: "Open streams (`watch`)",
        mixed: "Mixed calls (`mixed`)",
      },
      columns: {
        "Authority CPU": "*: server busy",
        "Redis CPU": "*: Redis busy",
      },
    },
    {
      heading: "Call in the mixed workload",
      rows: {
        "validate-hot": "Validate",
        create: "Create",
        rotate: "Rotate",
        revoke: "Revoke",
      },
      columns: {
        p50: "mixed: * p50",
        p99: "mixed: * p99",
      },
    },
  ],
  async run(bench) {
    provideGhz();
    // A stream must open within L/6, which a busy machine may miss with the default L.
    const instance = await startInstance(bench, {
      env: bench.quick ? { COATCHECK_MAX_STALENESS: "30000" } : {},
    });
    async function run(load: string, flags: readonly string[]) {
      bench.progress(load);
      await seedLoad(instance, load, { subjects: bench.quick ? 20 : undefined });
      await eventually(async () => (await readCounts([instance.connection]))["watchers"] === 0);
      const cpuSince = startCpuCount(instance.processes);
      const reports = await runLoad(instance, load, { flags });
      const seconds = Math.max(...reports.map((report) => report.seconds));
      const busy = Object.entries(cpuSince()).map(([name, us]) =>
        cost(`${load}: ${name} busy`, "% of a core", [us / seconds / 1e4]),
      );
      return { reports, busy };
    }
    const quickFlags = ["--duration=0s", "--total=20", "--concurrency=20", "--timeout=5s"];
    const watch = await run("watch", bench.quick ? quickFlags : []);
    await run("validate-hot", durationFlags(bench, { isWarmUp: true }));
    const mixed = await run("mixed", bench.quick ? quickFlags : []);
    const stepped = await run(
      "stepped",
      bench.quick ? quickFlags : ["--duration=10s", "--load-step-duration=1s"],
    );

    const unary = mixed.reports.filter(({ name }) => name !== "watch");
    const rates = unary
      .map((part) => `${part.name} ${formatNumber(part.count / part.seconds)}`)
      .join(", ");
    const seconds = bySecond(stepped.reports.flatMap(({ calls }) => calls)).slice(0, 10);
    return {
      figures: [
        ...watch.busy,
        ...mixed.busy,
        ...unary.flatMap(({ name, calls }) =>
          [50, 99].map((p) => cost(`mixed: ${name} p${p}`, "ms", [latencyOf(calls, p)])),
        ),
      ],
      plots: [
        {
          title: "Latency of successful validations as ghz raises the load",
          x: { title: "Requested calls per second" },
          y: { title: "Latency (ms)", log: true },
          points: [50, 99].flatMap((p) =>
            seconds.map((calls, at) => ({
              series: `p${p}`,
              x: 1_000 * (at + 1),
              y: latencyOf(calls, p),
            })),
          ),
        },
      ],
      notes: [
        `ghz runs the \`watch\`, \`mixed\` and \`stepped\` workloads of the load-testing kit once each. In \`watch\`, ${formatNumber(watch.reports[0]?.count ?? 0)} streams were open at once, and none ended early. The \`mixed\` workload reached these rates, in calls per second: ${rates}.`,
        "The plot shows the `stepped` workload. ghz shares the machine with the authority, so the rise in latency also reflects the limit of ghz itself.",
      ],
    };
  },
};
