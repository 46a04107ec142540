import { partitionOf } from "#server/session/partition.js";

import { interleave, throughputFigures } from "../../core/rounds.js";
import type { Figure, Scenario } from "../../core/scenario.js";
import type { Seeded } from "../../core/seed.js";
import { ratio } from "../../core/statistics.js";
import { leanRound } from "../../load/closed-loop.js";
import { commandsDuring } from "../../load/monitor.js";
import { replay } from "../../load/replay.js";
import { validateRequests } from "../../load/requests.js";
import {
  asFunction,
  bareReadsOf,
  captureValidation,
  type ScriptCall,
} from "../../load/script-calls.js";
import { seedHotSet, type Stage, startStage } from "../../load/stage.js";

export const scenario: Scenario = {
  question:
    "How near is the validate script to the cost of its reads, and is a Redis Function cheaper?",
  async run(bench) {
    const stage = await startStage(bench);
    const { redis } = stage;
    const sessions = await seedHotSet(bench, stage);
    const single = await captureValidation(stage, sessions.slice(0, 1));
    const partition = partitionOf(sessions[0]?.sessionId ?? "");
    const batch = await captureValidation(
      stage,
      sessions.filter(({ sessionId }) => partitionOf(sessionId) === partition).slice(0, 16),
    );
    const trips = await interleave(bench, 3, {
      alone: async () => await roundTrips(stage, sessions, 1),
      together: async () => await roundTrips(stage, sessions, 50),
    });
    // Its own scripts would be counted with the replayed ones.
    await stage.child.kill();

    const bare = await bareReadsOf(redis, single);
    function side(call: ScriptCall) {
      return async () => await replay(redis, call, bench.quick ? 2_000 : 30_000);
    }
    const rounds = await interleave(bench, 9, {
      function: side(await asFunction(redis, single)),
      script: side(single),
      "bare reads": side(bare),
      batch: side(batch),
    });
    function time(name: keyof typeof rounds): Figure {
      const samples = rounds[name].map(({ scriptUs }) => scriptUs);
      return { name: `${name}: time in the command`, unit: "µs", better: "lower", samples };
    }
    const count = { unit: "", better: "lower" } as const;
    return {
      figures: [
        ratio("validate script / bare two-read script, µs", [time("script"), time("bare reads")], {
          row: "g",
          atMost: 1.6,
        }),
        {
          ...count,
          name: "round trips to Redis for a validate",
          samples: trips.alone,
          target: { row: "g", atMost: 1 },
        },
        { ...count, name: "script calls for a validate, 50 at a time", samples: trips.together },
        ratio("a token in a batch / bare two-read script, µs", [time("batch"), time("bare reads")]),
        ratio(
          "validate as a Redis Function / by EVALSHA, µs",
          [time("function"), time("script")],
          {},
        ),
        ...(["function", "script", "bare reads", "batch"] as const).map(time),
        ...throughputFigures(rounds),
      ],
      notes: [
        `The calls are taken from a running authority by MONITOR, and each is replayed pipelined by redis-benchmark. Figures are for one token; the batch has ${batch.sessions.length}.`,
        `The script ran ${describe(single)}. The bare one runs ${describe(bare)} and returns the facts.`,
        "The function has the script's source as its body, so it too makes its closures at each call.",
      ],
    };
  },
};

/** Counts the commands that name a session, for each validation. Pulls of the log name none. */
async function roundTrips(
  stage: Stage,
  sessions: readonly Seeded[],
  concurrency: number,
): Promise<number> {
  const some = sessions.slice(0, 100);
  let count = 0;
  const sent = await commandsDuring(stage.redis, async () => {
    ({ count } = await leanRound([stage], {
      requests: validateRequests(some),
      concurrency,
      seconds: 0.2,
    }));
  });
  const anyId = new RegExp(some.map(({ sessionId }) => sessionId).join("|"));
  return sent.filter(({ words }) => anyId.test(words.join())).length / count;
}

function describe({ inner }: ScriptCall): string {
  return inner
    .map(([name = "", , ...fields]) =>
      fields.length === 0 ? name : `${name} of ${fields.length} fields`,
    )
    .join(", ");
}
