import { partitionOf } from "#server/session/partition.js";

import { leanRound } from "../../load/closed-loop.js";
import { seedHotSet, type BenchInstance, startInstance } from "../../load/instance.js";
import { commandsDuring } from "../../load/monitor.js";
import { replay } from "../../load/replay.js";
import { validateRequests } from "../../load/requests.js";
import {
  asFunction,
  bareReadsOf,
  captureValidation,
  type ScriptCall,
} from "../../load/script-calls.js";
import { interleave, throughputFigures } from "../../runner/rounds.js";
import type { Figure, Scenario } from "../../runner/scenario.js";
import type { SeededSession } from "../../runner/seed.js";
import { ratio } from "../../runner/statistics.js";

export const scenario: Scenario = {
  title: "The validation script",
  question:
    "How much does the validation script cost beyond its reads, and would a Redis Function be faster?",
  tables: [
    {
      heading: "Script",
      rows: {
        script: "Validation of one token",
        batch: "Validation of a batch",
        function: "Validation of one token, as a Redis Function",
        "bare reads": "Baseline with only the two reads",
      },
      columns: {
        "Redis time per token": "*: time in the command",
      },
    },
  ],
  async run(bench) {
    const instance = await startInstance(bench);
    const { redis } = instance;
    const sessions = await seedHotSet(bench, instance);
    const single = await captureValidation(instance, sessions.slice(0, 1));
    const partition = partitionOf(sessions[0]?.sessionId ?? "");
    const batch = await captureValidation(
      instance,
      sessions.filter(({ sessionId }) => partitionOf(sessionId) === partition).slice(0, 16),
    );
    const trips = await interleave(bench, 3, {
      alone: async () => await roundTrips(instance, sessions, 1),
      together: async () => await roundTrips(instance, sessions, 50),
    });
    // Stop the instance, or Redis would count its script calls with the replayed calls.
    await instance.child.kill();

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
        ratio(
          "Time of the validation script, relative to the baseline",
          [time("script"), time("bare reads")],
          {},
        ),
        {
          ...count,
          name: "Round trips to Redis per validation",
          samples: trips.alone,
          target: { atMost: 1 },
        },
        {
          ...count,
          name: "Script calls per validation, with 50 in flight",
          samples: trips.together,
        },
        ratio("Time per token in a batch, relative to the baseline", [
          time("batch"),
          time("bare reads"),
        ]),
        ratio(
          "Time as a Redis Function, relative to EVALSHA",
          [time("function"), time("script")],
          {},
        ),
        ...(["function", "script", "bare reads", "batch"] as const).map(time),
        ...throughputFigures(rounds),
      ],
      notes: [
        `The scenario captures script calls from a running instance with \`MONITOR\`, and \`redis-benchmark\` replays them in a pipeline. The batch has ${batch.sessions.length} tokens. The Redis Function wraps the script's unchanged source, so it defines its Lua helper functions on every call, just as the script does.`,
        `The validation script ran these commands: ${describe(single)}. The baseline runs ${describe(bare)}, and returns the session data.`,
      ],
    };
  },
};

/** Counts the Redis commands per validation. Reads of the log name no session and are excluded. */
async function roundTrips(
  instance: BenchInstance,
  sessions: readonly SeededSession[],
  concurrency: number,
): Promise<number> {
  const sample = sessions.slice(0, 100);
  let count = 0;
  const commands = await commandsDuring(instance.redis, async () => {
    ({ count } = await leanRound([instance], {
      requests: validateRequests(sample),
      concurrency,
      seconds: 0.2,
    }));
  });
  const anyId = new RegExp(sample.map(({ sessionId }) => sessionId).join("|"));
  return commands.filter(({ words }) => anyId.test(words.join())).length / count;
}

function describe({ inner }: ScriptCall): string {
  return inner
    .map(([name = "", , ...fields]) =>
      fields.length === 0 ? name : `${name} of ${fields.length} fields`,
    )
    .join(", ");
}
