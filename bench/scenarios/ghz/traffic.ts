import { eventually } from "../../../fixtures/eventually.js";
import { startCpuCount } from "../../core/cpu.js";
import type { Figure, Scenario } from "../../core/scenario.js";
import { bySecond, latencyOf } from "../../ghz/latencies.js";
import { readCounts } from "../../ghz/outcomes.js";
import { runLoad } from "../../ghz/run-load.js";
import { seedLoad } from "../../ghz/seed-load.js";
import { lengthFlags } from "../../load/ghz-rounds.js";
import { startStage } from "../../load/stage.js";
import { formatNumber } from "../../report/format.js";

export const scenario: Scenario = {
  question: "What do the kit's longer loads show: open streams, mixed calls, and rising steps?",
  async run(bench) {
    // A stream has a sixth of the bound to open, which a busy machine may miss.
    const stage = await startStage(bench, {
      env: bench.quick ? { COATCHECK_MAX_STALENESS: "30000" } : {},
    });
    async function run(load: string, flags: readonly string[]) {
      bench.progress(load);
      await seedLoad(stage, load, { subjects: bench.quick ? 20 : undefined });
      await eventually(async () => (await readCounts([stage.connection]))["watchers"] === 0);
      const cpuSince = startCpuCount(stage.processes);
      const reports = await runLoad(stage, load, { flags });
      const seconds = Math.max(...reports.map((report) => report.seconds));
      const busy = Object.entries(cpuSince()).map(([name, us]) =>
        single(`${load}: ${name} busy`, "% of a core", us / seconds / 1e4),
      );
      return { reports, busy };
    }
    const few = ["--duration=0s", "--total=20", "--concurrency=20", "--timeout=5s"];
    const watch = await run("watch", bench.quick ? few : []);
    await run("validate-hot", lengthFlags(bench, { isWarmUp: true }));
    const mixed = await run("mixed", bench.quick ? few : []);
    const stepped = await run(
      "stepped",
      bench.quick ? few : ["--duration=10s", "--load-step-duration=1s"],
    );

    const unary = mixed.reports.filter(({ name }) => name !== "watch");
    const seconds = bySecond(stepped.reports.flatMap(({ calls }) => calls)).slice(0, 10);
    return {
      figures: [
        ...watch.busy,
        ...mixed.busy,
        ...unary.flatMap(({ name, calls }) =>
          [50, 99].map((p) => single(`mixed: ${name} p${p}`, "ms", latencyOf(calls, p))),
        ),
      ],
      plots: [
        {
          title: "Latency of OK calls under ghz's steps",
          x: { title: "calls/s asked of ghz" },
          y: { title: "ms", log: true },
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
        `One run of each. The authority counted ${watch.reports[0]?.count ?? 0} streams open at once, and none ended early.`,
        `Mixed, calls a second: ${unary.map((part) => `${part.name} ${formatNumber(part.count / part.seconds)}`).join(", ")}.`,
        "On one machine the knee of the steps is also that of ghz. server/load-curve has the server's own.",
      ],
    };
  },
};

function single(name: string, unit: string, value: number): Figure {
  return { name, unit, better: "lower", samples: [value] };
}
