import { partitionOf } from "#server/session/partition.js";

import { interleave, rates, type Throughput, throughputFigures } from "../../core/rounds.js";
import type { Scenario } from "../../core/scenario.js";
import { ratio } from "../../core/statistics.js";
import { leanRound } from "../../load/closed-loop.js";
import { replay } from "../../load/replay.js";
import { batchRequests, type Requests } from "../../load/requests.js";
import { bareReadsOf, captureValidation } from "../../load/script-calls.js";
import { roundSeconds, seedHotSet, startStage } from "../../load/stage.js";

const CONCURRENCY = 16;

export const scenario: Scenario = {
  question: "How near do batches of 64 come to what one Redis can read?",
  async run(bench) {
    const stage = await startStage(bench);
    const sessions = await seedHotSet(bench, stage);
    const bare = await bareReadsOf(
      stage.redis,
      await captureValidation(stage, sessions.slice(0, 1)),
    );
    const mixed = batchRequests(sessions);
    const sorted = batchRequests(
      sessions.filter(
        ({ sessionId }) => partitionOf(sessionId) === partitionOf(sessions[0]?.sessionId ?? ""),
      ),
    );
    function side(requests: Requests) {
      return async (round: { isWarmUp: boolean }): Promise<Throughput> =>
        await leanRound([stage], {
          requests,
          concurrency: CONCURRENCY,
          seconds: roundSeconds(bench, round),
        });
    }
    const rounds = await interleave(bench, 7, {
      "all partitions": side(mixed),
      "bare reads": async () => await replay(stage.redis, bare, bench.quick ? 2_000 : 100_000),
      "one partition": side(sorted),
    });
    return {
      figures: [
        ratio(
          "BatchValidateSessions of 64 / bare two-read script, tokens a second",
          rates(rounds, "all partitions", "bare reads"),
          { row: "b", atLeast: 0.5 },
        ),
        ratio(
          "batches of one partition / bare two-read script",
          rates(rounds, "one partition", "bare reads"),
        ),
        ...throughputFigures(rounds),
      ],
      notes: [
        `Rates and times are for one token. ${CONCURRENCY} batches at a time by the lean generator, because ghz decodes each reply; ghz/calls has the figure under ghz. The bare script is that of store/script.`,
      ],
    };
  },
};
