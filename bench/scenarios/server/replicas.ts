import { interleave, rates, throughputFigures } from "../../core/rounds.js";
import type { Scenario } from "../../core/scenario.js";
import { ratio } from "../../core/statistics.js";
import { leanRound } from "../../load/closed-loop.js";
import { validateRequests } from "../../load/requests.js";
import { roundSeconds, seedHotSet, startStage } from "../../load/stage.js";

const CONCURRENCY = 100;

export const scenario: Scenario = {
  question: "What does a second replica on the same machine add?",
  async run(bench) {
    const first = await startStage(bench);
    const second = await startStage(bench, { name: "second", redis: first.redis });
    const load = {
      requests: validateRequests(await seedHotSet(bench, first)),
      concurrency: CONCURRENCY,
    };
    const rounds = await interleave(bench, 7, {
      one: async (round) =>
        await leanRound([first], { ...load, seconds: roundSeconds(bench, round) }),
      two: async (round) =>
        await leanRound([first, second], { ...load, seconds: roundSeconds(bench, round) }),
    });
    return {
      figures: [
        ratio("two replicas / one, validations a second", rates(rounds, "two", "one"), {}),
        ...throughputFigures(rounds),
      ],
      notes: [
        `${CONCURRENCY} calls at a time by the lean generator, to the replicas in turn, as an SDK does with the target \`ipv4:a,b\`. Redis and the generator share the cores with them.`,
      ],
    };
  },
};
