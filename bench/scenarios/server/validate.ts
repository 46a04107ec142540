import { runGhz } from "#server/cli/load/ghz.js";
import { checkStatuses } from "#server/cli/load/outcomes.js";
import { seedLoad } from "#server/cli/load/seed-load.js";

import { closedLoop, leanRound } from "../../load/closed-loop.js";
import { durationFlags, ghzFigures, ghzRound, measureGhz } from "../../load/ghz-rounds.js";
import { roundSeconds, seedHotSet, startInstance } from "../../load/instance.js";
import { validateRequests } from "../../load/requests.js";
import { startEcho } from "../../load/start-echo.js";
import { NO_SLOWER, RELEASE } from "../../runner/builds.js";
import { pinToCores } from "../../runner/cores.js";
import { formatNumber } from "../../runner/report/format.js";
import {
  interleave,
  measure,
  rates,
  serverTimes,
  type Throughput,
  throughputFigures,
} from "../../runner/rounds.js";
import type { Scenario } from "../../runner/scenario.js";
import { ratio } from "../../runner/statistics.js";

export const scenario: Scenario = {
  title: "Single validation",
  question:
    "How fast is ValidateSession on Redis, compared with an earlier release and with a grpc-js server that does no work?",
  tables: [],
  async run(bench) {
    // Seed through a separate instance: creating sessions changes how V8 optimizes an instance,
    // which would make the comparison unfair.
    const seeder = await startInstance(bench, { name: "seeder" });
    const { redis } = seeder;
    const sessions = await seedHotSet(bench, seeder);
    const echo = await startEcho(bench, seeder);
    const instance = await startInstance(bench, { redis });
    const release = await startInstance(bench, { name: "release", redis, build: RELEASE });
    await seeder.child.kill();
    const [config = ""] = await seedLoad(instance, "validate-hot", { sessions });
    await seedLoad(release, "validate-hot", { sessions });
    const pinning = pinToCores(
      { "the servers": [instance.child.pid, release.child.pid, echo.pid], Redis: redis.pid },
      // ghz inherits the core of this process.
      { "the load generator": process.pid },
    );

    const ghz = await interleave(bench, 7, {
      release: async (round) =>
        await ghzRound(release, "validate-hot", durationFlags(bench, round)),
      validate: async (round) =>
        await ghzRound(instance, "validate-hot", durationFlags(bench, round)),
      echo: async (round) =>
        await measureGhz({ server: echo.pid }, async () => {
          const report = await runGhz(config, [...durationFlags(bench, round), echo.address]);
          checkStatuses(report, "OK", false);
          return report;
        }),
    });
    const load = {
      requests: validateRequests(sessions),
      seconds: roundSeconds(bench, { isWarmUp: false }),
    };
    const lean = await interleave(bench, 3, {
      "validate, lean": async (): Promise<Throughput> => await leanRound([instance], load),
      "echo, lean": async () =>
        await measure(
          { server: echo.pid, generator: process.pid },
          async () => await closedLoop([echo.address], load),
        ),
    });
    return {
      figures: [
        ratio(
          `Call rate with ghz, relative to release ${RELEASE}`,
          rates(ghz, "validate", "release"),
          NO_SLOWER.target,
        ),
        ratio("Call rate with ghz, relative to the baseline", rates(ghz, "validate", "echo"), {}),
        ratio(
          "Server CPU per call, relative to the baseline",
          serverTimes(ghz, "validate", "echo"),
          {},
        ),
        ratio(
          "Call rate with the lean load generator, relative to the baseline",
          rates(lean, "validate, lean", "echo, lean"),
          {},
        ),
        ...ghzFigures(ghz),
        ...throughputFigures(lean),
      ],
      notes: [
        `The load generator validates ${formatNumber(sessions.length)} sessions, with 50 calls in flight on 4 connections. The baseline server receives the same requests and returns the ${echo.responseBytes} bytes of a recorded response, without decoding or encoding anything. ${pinning}`,
        NO_SLOWER.note,
      ],
    };
  },
};
