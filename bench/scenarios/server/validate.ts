import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { SessionServiceService } from "@coatcheck/proto";

import { startBuilt } from "../../core/built.js";
import {
  interleave,
  measure,
  rates,
  serverTimes,
  type Throughput,
  throughputFigures,
} from "../../core/rounds.js";
import type { Scenario } from "../../core/scenario.js";
import type { Seeded } from "../../core/seed.js";
import { ratio } from "../../core/statistics.js";
import { checkStatuses } from "../../ghz/outcomes.js";
import { runGhz } from "../../ghz/program.js";
import { seedLoad } from "../../ghz/seed-load.js";
import { closedLoop, leanRound } from "../../load/closed-loop.js";
import { ghzFigures, ghzRound, lengthFlags, measureGhz } from "../../load/ghz-rounds.js";
import { validateRequests, validationOf } from "../../load/requests.js";
import { roundSeconds, seedHotSet, type Stage, startStage } from "../../load/stage.js";
import { formatNumber } from "../../report/format.js";

export const scenario: Scenario = {
  title: "Single validation",
  question: "How close is ValidateSession on Redis to a grpc-js server that does no work?",
  tables: [],
  async run(bench) {
    const stage = await startStage(bench);
    const sessions = await seedHotSet(bench, stage);
    const [config = ""] = await seedLoad(stage, "validate-hot", { sessions });
    const reply = await replyBytes(stage, sessions[0]);
    const replyFile = join(bench.folder, "reply.bin");
    writeFileSync(replyFile, reply);
    const echo = startBuilt(bench, "bench/load/echo-server.ts", { args: [replyFile] });
    const [, echoAddress = ""] = await echo.waitForLine(/^listening on (\S+)$/);

    const ghz = await interleave(bench, 11, {
      validate: async (round) => await ghzRound(stage, "validate-hot", lengthFlags(bench, round)),
      echo: async (round) =>
        await measureGhz({ server: echo.pid }, async () => {
          const report = await runGhz(config, [...lengthFlags(bench, round), echoAddress]);
          checkStatuses(report, "OK", false);
          return report;
        }),
    });
    const load = {
      requests: validateRequests(sessions),
      seconds: roundSeconds(bench, { isWarmUp: false }),
    };
    const lean = await interleave(bench, 5, {
      "validate, lean": async (): Promise<Throughput> => await leanRound([stage], load),
      "echo, lean": async () =>
        await measure(
          { server: echo.pid, generator: process.pid },
          async () => await closedLoop([echoAddress], load),
        ),
    });
    return {
      figures: [
        ratio("Call rate with ghz, relative to the baseline", rates(ghz, "validate", "echo"), {
          atLeast: 0.7,
        }),
        ratio(
          "Server CPU per call, relative to the baseline",
          serverTimes(ghz, "validate", "echo"),
          { atMost: 1.6 },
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
        `The load generator validates ${formatNumber(sessions.length)} sessions, with 50 calls in flight on 4 connections. The baseline server receives the same requests and returns the ${reply.length} bytes of a recorded response, without decoding or encoding anything.`,
      ],
    };
  },
};

async function replyBytes({ connection }: Stage, session: Seeded | undefined): Promise<Buffer> {
  if (session === undefined) throw new Error("No session was seeded");
  const { path, requestSerialize } = SessionServiceService.validateSession;
  return await new Promise((resolve, reject) => {
    connection.sessions.makeUnaryRequest(
      path,
      requestSerialize,
      (bytes) => bytes,
      validationOf(session),
      (error, reply) => {
        if (reply) resolve(reply);
        else reject(error ?? new Error("No reply"));
      },
    );
  });
}
