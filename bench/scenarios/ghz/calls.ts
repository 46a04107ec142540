import { randomInt } from "node:crypto";

import { seedLoad } from "#server/cli/load/seed-load.ts";

import { COPIES_NOTE, seedByCopying } from "../../load/copy-sessions.ts";
import { durationFlags, ghzFigures, ghzRound } from "../../load/ghz-rounds.ts";
import { seedHotSet, startInstance } from "../../load/instance.ts";
import { formatNumber } from "../../runner/report/format.ts";
import { interleave, rates } from "../../runner/rounds.ts";
import type { Scenario } from "../../runner/scenario.ts";
import { ratio } from "../../runner/statistics.ts";

export const scenario: Scenario = {
  title: "Cost of each call",
  question: "How many calls of each kind can one authority instance serve?",
  tables: [
    {
      heading: "Call",
      rows: {
        "validate-hot": "Validate, among 1,000 sessions",
        "validate-uniform": "Validate and record activity every time",
        batch: "Validate a batch of 64 tokens",
        create: "Create, evicting an older session",
        rotate: "Rotate",
        revoke: "Revoke",
      },
      columns: {
        "Calls per second": "*",
        p50: "*: p50",
        p99: "*: p99",
      },
    },
  ],
  async run(bench) {
    const instance = await startInstance(bench);
    const config = { policies: { default: { touch_interval: "0s" } } };
    const uniformInstance = await startInstance(bench, { name: "uniform", config });
    const copies = await seedByCopying(bench, uniformInstance, bench.quick ? 1_000 : 100_000);
    const sessions = await seedHotSet(bench, instance);
    await seedLoad(instance, "validate-hot", { sessions });
    await seedLoad(instance, "batch", { sessions });
    await seedLoad(instance, "create", { subjects: bench.quick ? 20 : undefined });

    function timedRound(load: string) {
      return async (round: { isWarmUp: boolean }) =>
        await ghzRound(instance, load, durationFlags(bench, round));
    }
    function singleUseRound(load: string) {
      return async () => {
        await seedLoad(instance, load, { subjects: bench.quick ? 50 : 2_000 });
        return await ghzRound(instance, load);
      };
    }
    const rounds = await interleave(bench, 3, {
      "validate-hot": timedRound("validate-hot"),
      "validate-uniform": async (round) => {
        // ghz always starts at the first request and a round sends only some, so pick a new order.
        await seedLoad(uniformInstance, "validate-uniform", {
          sessions: copies.map((each) => copies[randomInt(copies.length)] ?? each),
        });
        return await ghzRound(uniformInstance, "validate-uniform", durationFlags(bench, round));
      },
      batch: timedRound("batch"),
      create: timedRound("create"),
      rotate: singleUseRound("rotate"),
      revoke: singleUseRound("revoke"),
    });
    const others = ["validate-uniform", "batch", "create", "rotate", "revoke"] as const;
    return {
      figures: [
        ...others.map((load) =>
          ratio(`Rate of ${load}, relative to validate-hot`, rates(rounds, load, "validate-hot")),
        ),
        ...ghzFigures(rounds),
      ],
      notes: [
        "ghz runs each workload of the load-testing kit against a single instance. The instance is saturated, so the latencies include queueing. CPU times are per call.",
        `The workload that records activity every time picks from ${formatNumber(copies.length)} sessions. Each of its validations writes to Redis, as happens in production if a session is validated less than once a minute. ${COPIES_NOTE}`,
      ],
    };
  },
};
