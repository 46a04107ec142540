import { leanRound } from "../../load/closed-loop.js";
import { COPIES_NOTE, seedByCopying } from "../../load/copy-sessions.js";
import { roundSeconds, seedHotSet, startInstance } from "../../load/instance.js";
import { validateRequests } from "../../load/requests.js";
import { formatNumber } from "../../runner/report/format.js";
import { interleave, rates, throughputFigures } from "../../runner/rounds.js";
import type { Scenario } from "../../runner/scenario.js";
import { ratio } from "../../runner/statistics.js";

/** Prevents touches, which only the large deployment would write on nearly every call. */
const config = { policies: { default: { touch_interval: "10m", idle_timeout: "1h" } } };

export const scenario: Scenario = {
  title: "A million sessions",
  question: "Is validation slower with 1,000,000 live sessions than with 1,000?",
  tables: [],
  async run(bench) {
    const small = await startInstance(bench, { name: "thousand", config });
    const large = await startInstance(bench, { name: "million", config });
    const count = bench.quick ? 5_000 : 1_000_000;
    const many = validateRequests(await seedByCopying(bench, large, count));
    const few = validateRequests(await seedHotSet(bench, small));
    const rounds = await interleave(bench, 9, {
      thousand: async (round) =>
        await leanRound([small], { requests: few, seconds: roundSeconds(bench, round) }),
      million: async (round) =>
        await leanRound([large], { requests: many, seconds: roundSeconds(bench, round) }),
    });
    return {
      figures: [
        ratio(
          "Validation rate with 1,000,000 sessions, relative to 1,000",
          rates(rounds, "million", "thousand"),
          {},
        ),
        ...throughputFigures(rounds),
      ],
      notes: [
        `Each session count is measured on its own authority instance and Redis. The lean load generator picks each token at random, from ${formatNumber(count)} sessions in the large deployment. Neither deployment records session activity during the run. ${COPIES_NOTE}`,
      ],
    };
  },
};
