import { connect } from "#server/cli/common/connection.ts";
import { runGhz } from "#server/cli/load/ghz.ts";
import { checkStatuses } from "#server/cli/load/outcomes.ts";
import { seedLoad } from "#server/cli/load/seed-load.ts";

import { durationFlags, ghzFigures, ghzRound, measureGhz } from "../../load/ghz-rounds.ts";
import { SETUP_NOTE, startSetup } from "../../load/setup.ts";
import { startEcho } from "../../load/start-echo.ts";
import { formatNumber } from "../../runner/report/format.ts";
import { interleave, rates, serverTimes } from "../../runner/rounds.ts";
import type { Scenario } from "../../runner/scenario.ts";
import { TENANT } from "../../runner/seed.ts";
import { ratio } from "../../runner/statistics.ts";

export const scenario: Scenario = {
  title: "Single validation",
  question: "How fast is ValidateSession, compared with a grpc-js server that does no work?",
  async run(bench) {
    const { child, redis, caller, variables } = await startSetup(bench);
    const {
      COATCHECK_TARGET: target = "",
      COATCHECK_CA: ca = "",
      COATCHECK_CERT: cert = "",
      COATCHECK_CERT_KEY: key = "",
    } = caller("load-test");
    const options = { target, ca, cert, key };
    const connection = connect(options);
    bench.defer(() => {
      connection.close();
    });
    const processes = { server: child.pid, Redis: redis.pid };
    const instance = { options, connection, processes, tenantId: TENANT, folder: bench.folder };
    const subjects = bench.quick ? 100 : 1_000;
    bench.progress("seeding");
    const [config = ""] = await seedLoad(instance, "validate-hot", { subjects });
    const echo = await startEcho(bench, instance, variables);

    const ghz = await interleave(bench, 9, {
      validate: async (round) =>
        await ghzRound(instance, "validate-hot", durationFlags(bench, round)),
      echo: async (round) =>
        await measureGhz({ server: echo.pid }, async () => {
          const report = await runGhz(config, [...durationFlags(bench, round), echo.address]);
          checkStatuses(report, "OK", false);
          return report;
        }),
    });
    return {
      figures: [
        ratio(
          "Rate of unary validation under ghz, relative to a bare grpc-js echo",
          rates(ghz, "validate", "echo"),
          { atLeast: 0.6 },
        ),
        ratio(
          "Server CPU per validation, relative to a bare grpc-js echo",
          serverTimes(ghz, "validate", "echo"),
          {},
        ),
        ...ghzFigures(ghz),
      ],
      notes: [
        `ghz validates ${formatNumber(subjects)} sessions as the caller \`load-test\`, with 50 calls in flight on 4 connections. The echo server has the same mutual TLS, receives the same requests and returns the ${echo.responseBytes} bytes of a recorded response, without decoding or encoding anything. ${SETUP_NOTE} No process is pinned.`,
      ],
    };
  },
};
