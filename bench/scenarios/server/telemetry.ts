import { once } from "node:events";
import { createServer } from "node:http";

import { eventually } from "../../../fixtures/eventually.js";
import { freePort } from "../../../fixtures/free-port.js";
import { scrape, valueOf } from "../../../fixtures/prometheus.js";
import { rates, serverTimes } from "../../core/rounds.js";
import type { Bench, Scenario } from "../../core/scenario.js";
import { ratio } from "../../core/statistics.js";
import { compareReplicas, ghzFigures } from "../../load/ghz-rounds.js";
import { startStage } from "../../load/stage.js";

export const scenario: Scenario = {
  question: "What do metrics and 1 % of traces cost a validation?",
  async run(bench) {
    const receiver = await startReceiver(bench);
    const plain = await startStage(bench);
    const metricsAddress = `127.0.0.1:${await freePort()}`;
    const observed = await startStage(bench, {
      name: "telemetry",
      redis: plain.redis,
      env: {
        COATCHECK_METRICS_LISTEN: metricsAddress,
        OTEL_EXPORTER_OTLP_ENDPOINT: receiver.url,
        OTEL_EXPORTER_OTLP_PROTOCOL: "http/protobuf",
        OTEL_TRACES_SAMPLER: "parentbased_traceidratio",
        // Of the few calls of a quick run, 1 % may be none.
        OTEL_TRACES_SAMPLER_ARG: bench.quick ? "0.5" : "0.01",
        // Most spans then leave in the round that made them, and count for it.
        OTEL_BSP_SCHEDULE_DELAY: "500",
      },
    });
    const rounds = await compareReplicas(bench, plain.redis, { without: plain, with: observed });

    const { text } = await scrape(metricsAddress);
    if ((valueOf(text, "coatcheck_validations_total", { outcome: "valid" }) ?? 0) === 0) {
      throw new Error("The run is no result: the metrics count no validation");
    }
    await eventually(() => {
      if (receiver.exports === 0) throw new Error("no span of ValidateSession has arrived");
      return true;
    });
    return {
      figures: [
        ratio(
          "validate with metrics and 1 % of traces / without",
          rates(rounds, "with", "without"),
          { row: "h", atLeast: 0.9 },
        ),
        ratio("CPU of the server with / without", serverTimes(rounds, "with", "without")),
        ...ghzFigures(rounds),
      ],
      notes: [
        `Under ghz. ${receiver.exports} exports with spans of ValidateSession arrived by OTLP.`,
      ],
    };
  },
};

/** Takes OTLP over HTTP, and counts the exports of traces that name the method. */
async function startReceiver(bench: Bench): Promise<{ url: string; exports: number }> {
  const port = await freePort();
  const receiver = { url: `http://127.0.0.1:${port}`, exports: 0 };
  const server = createServer((request, response) => {
    let body = "";
    request.setEncoding("latin1").on("data", (chunk: string) => (body += chunk));
    request.on("end", () => {
      if (request.url === "/v1/traces" && body.includes("ValidateSession")) receiver.exports += 1;
      response.writeHead(200, { "content-type": "application/x-protobuf" }).end();
    });
  });
  await once(server.listen(port, "127.0.0.1"), "listening");
  bench.defer(() => server.close());
  return receiver;
}
