import { interleave, rates, throughputFigures } from "../../core/rounds.js";
import type { Scenario } from "../../core/scenario.js";
import { ratio } from "../../core/statistics.js";
import { leanRound } from "../../load/closed-loop.js";
import { COPIES_NOTE, seedByCopying } from "../../load/copy-sessions.js";
import { validateRequests } from "../../load/requests.js";
import { roundSeconds, seedHotSet, startStage } from "../../load/stage.js";
import { formatNumber } from "../../report/format.js";

/** Without this the large side would write a use at nearly every call, and the small one never. */
const config = { policies: { default: { touch_interval: "10m", idle_timeout: "1h" } } };

export const scenario: Scenario = {
  question: "Is a validation slower among 1,000,000 live sessions than among 1,000?",
  async run(bench) {
    const small = await startStage(bench, { name: "thousand", config });
    const large = await startStage(bench, { name: "million", config });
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
          "validate at 1,000,000 live sessions / at 1,000",
          rates(rounds, "million", "thousand"),
          { row: "i", atLeast: 0.9 },
        ),
        ...throughputFigures(rounds),
      ],
      notes: [
        `Two deployments. The lean generator draws each token at random from all sessions, ${formatNumber(count)} in the large one. Neither writes a use during the run; ghz/calls has the cost of that.`,
        COPIES_NOTE,
      ],
    };
  },
};
