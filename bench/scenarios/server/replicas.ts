import { leanRound } from "../../load/closed-loop.js";
import { roundSeconds, seedHotSet, startInstance } from "../../load/instance.js";
import { validateRequests } from "../../load/requests.js";
import { interleave, rates, throughputFigures } from "../../runner/rounds.js";
import type { Scenario } from "../../runner/scenario.js";
import { ratio } from "../../runner/statistics.js";

const CONCURRENCY = 100;

export const scenario: Scenario = {
  title: "A second instance",
  question: "How much throughput does a second authority instance on the same machine add?",
  tables: [],
  async run(bench) {
    const first = await startInstance(bench);
    const second = await startInstance(bench, { name: "second", redis: first.redis });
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
        ratio(
          "Validation rate with two instances, relative to one",
          rates(rounds, "two", "one"),
          {},
        ),
        ...throughputFigures(rounds),
      ],
      notes: [
        `The lean load generator keeps ${CONCURRENCY} validations in flight and alternates between the instances, as the SDK does with a target such as \`ipv4:a,b\`. Both instances share the machine's cores with Redis and the generator.`,
      ],
    };
  },
};
