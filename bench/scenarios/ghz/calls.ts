import { randomInt } from "node:crypto";

import { seedLoad } from "../../ghz/seed-load.js";
import { COPIES_NOTE, seedByCopying } from "../../load/copy-sessions.js";
import { ghzFigures, ghzRound, lengthFlags } from "../../load/ghz-rounds.js";
import { seedHotSet, startStage } from "../../load/instance.js";
import { formatNumber } from "../../runner/report/format.js";
import { interleave, rates } from "../../runner/rounds.js";
import type { Scenario } from "../../runner/scenario.js";
import { ratio } from "../../runner/statistics.js";

export const scenario: Scenario = {
  title: "Cost of each call",
  question:
    "How many calls of each kind can one authority instance serve, and how much CPU does each use?",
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
        "Authority CPU": "*: CPU of server",
        "Redis CPU": "*: CPU of Redis",
      },
    },
  ],
  async run(bench) {
    const stage = await startStage(bench);
    const config = { policies: { default: { touch_interval: "0s" } } };
    const wide = await startStage(bench, { name: "uniform", config });
    const copies = await seedByCopying(bench, wide, bench.quick ? 1_000 : 100_000);
    const sessions = await seedHotSet(bench, stage);
    await seedLoad(stage, "validate-hot", { sessions });
    await seedLoad(stage, "batch", { sessions });
    await seedLoad(stage, "create", { subjects: bench.quick ? 20 : undefined });

    function timed(load: string) {
      return async (round: { isWarmUp: boolean }) =>
        await ghzRound(stage, load, lengthFlags(bench, round));
    }
    function usedUp(load: string) {
      return async () => {
        await seedLoad(stage, load, { subjects: bench.quick ? 50 : 2_000 });
        return await ghzRound(stage, load);
      };
    }
    const rounds = await interleave(bench, 3, {
      "validate-hot": timed("validate-hot"),
      "validate-uniform": async (round) => {
        // ghz always starts at the first request and a round sends only some, so pick a new order.
        await seedLoad(wide, "validate-uniform", {
          sessions: copies.map((each) => copies[randomInt(copies.length)] ?? each),
        });
        return await ghzRound(wide, "validate-uniform", lengthFlags(bench, round));
      },
      batch: timed("batch"),
      create: timed("create"),
      rotate: usedUp("rotate"),
      revoke: usedUp("revoke"),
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
