import { randomInt } from "node:crypto";

import { interleave, rates } from "../../core/rounds.js";
import type { Scenario } from "../../core/scenario.js";
import { ratio } from "../../core/statistics.js";
import { seedLoad } from "../../ghz/seed-load.js";
import { COPIES_NOTE, seedByCopying } from "../../load/copy-sessions.js";
import { ghzFigures, ghzRound, lengthFlags } from "../../load/ghz-rounds.js";
import { seedHotSet, startStage } from "../../load/stage.js";
import { formatNumber } from "../../report/format.js";

export const scenario: Scenario = {
  question: "What does each kind of call cost under the kit's configurations?",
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
        // ghz begins with the first request each time, and a round does not get through all.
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
          ratio(`${load} / validate-hot, calls a second`, rates(rounds, load, "validate-hot")),
        ),
        ...ghzFigures(rounds),
      ],
      notes: [
        "Figures are for one call: a batch has 64 tokens, and each creation evicts a session.",
        `validate-uniform draws from ${formatNumber(copies.length)} sessions and writes every use, as happens where a session is asked about less than once a minute. ${COPIES_NOTE}`,
      ],
    };
  },
};
