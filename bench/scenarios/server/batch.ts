import { partitionOf } from "#server/session/partition.js";

import { leanRound } from "../../load/closed-loop.js";
import { roundSeconds, seedHotSet, startInstance } from "../../load/instance.js";
import { replay } from "../../load/replay.js";
import { batchRequests, type Requests } from "../../load/requests.js";
import { bareReadsOf, captureValidation } from "../../load/script-calls.js";
import { interleave, rates, type Throughput, throughputFigures } from "../../runner/rounds.js";
import type { Scenario } from "../../runner/scenario.js";
import { ratio } from "../../runner/statistics.js";

const CONCURRENCY = 16;

export const scenario: Scenario = {
  title: "Batch validation",
  question:
    "How close does BatchValidateSessions come to the rate at which one Redis can read sessions?",
  async run(bench) {
    const instance = await startInstance(bench);
    const sessions = await seedHotSet(bench, instance);
    const bare = await bareReadsOf(
      instance.redis,
      await captureValidation(instance, sessions.slice(0, 1)),
    );
    const mixed = batchRequests(sessions);
    const sorted = batchRequests(
      sessions.filter(
        ({ sessionId }) => partitionOf(sessionId) === partitionOf(sessions[0]?.sessionId ?? ""),
      ),
    );
    function side(requests: Requests) {
      return async (round: { isWarmUp: boolean }): Promise<Throughput> =>
        await leanRound([instance], {
          requests,
          concurrency: CONCURRENCY,
          seconds: roundSeconds(bench, round),
        });
    }
    const rounds = await interleave(bench, 7, {
      "all partitions": side(mixed),
      "bare reads": async () => await replay(instance.redis, bare, bench.quick ? 2_000 : 100_000),
      "one partition": side(sorted),
    });
    return {
      figures: [
        ratio(
          "Token rate of batches from all partitions, relative to the baseline",
          rates(rounds, "all partitions", "bare reads"),
          {},
        ),
        ratio(
          "Token rate of batches from one partition, relative to the baseline",
          rates(rounds, "one partition", "bare reads"),
        ),
        ...throughputFigures(rounds),
      ],
      notes: [
        `The lean load generator keeps ${CONCURRENCY} batches in flight. The scenario avoids ghz, which spends much of its time decoding the responses. The baseline is a Redis script that performs only the two reads of a validation.`,
      ],
    };
  },
};
