import { once } from "node:events";
import { createServer } from "node:http";

import { freePort } from "../../../test/kit/process/free-port.js";
import { metricValue, scrape } from "../../../test/kit/telemetry/prometheus.js";
import { eventually } from "../../../test/kit/time/eventually.js";
import { compareInstances, ghzFigures } from "../../load/ghz-rounds.js";
import { startInstance } from "../../load/instance.js";
import { rates, serverTimes } from "../../runner/rounds.js";
import type { Bench, Scenario } from "../../runner/scenario.js";
import { ratio } from "../../runner/statistics.js";

export const scenario: Scenario = {
  title: "Metrics and tracing",
  question: "How much do metrics and tracing slow down validation?",
  tables: [],
  async run(bench) {
    const receiver = await startReceiver(bench);
    const plain = await startInstance(bench);
    const metricsAddress = `127.0.0.1:${await freePort()}`;
    const instrumented = await startInstance(bench, {
      name: "telemetry",
      redis: plain.redis,
      env: {
        COATCHECK_METRICS_LISTEN: metricsAddress,
        OTEL_EXPORTER_OTLP_ENDPOINT: receiver.url,
        OTEL_EXPORTER_OTLP_PROTOCOL: "http/protobuf",
        OTEL_TRACES_SAMPLER: "parentbased_traceidratio",
        // A quick run makes so few calls that a 1% sample could be empty.
        OTEL_TRACES_SAMPLER_ARG: bench.quick ? "0.5" : "0.01",
        // Export soon, so that the cost of exporting a span falls in the round that created it.
        OTEL_BSP_SCHEDULE_DELAY: "500",
      },
    });
    const rounds = await compareInstances(bench, plain.redis, {
      without: plain,
      with: instrumented,
    });

    const { text } = await scrape(metricsAddress);
    if ((metricValue(text, "coatcheck_validations_total", { outcome: "valid" }) ?? 0) === 0) {
      throw new Error("The run is invalid: the instance's metrics counted no valid session");
    }
    await eventually(() => {
      if (receiver.exports === 0) throw new Error("no span of ValidateSession has arrived");
      return true;
    });
    return {
      figures: [
        ratio(
          "Validation rate with metrics and tracing, relative to neither",
          rates(rounds, "with", "without"),
          {},
        ),
        ratio(
          "Authority CPU with metrics and tracing, relative to neither",
          serverTimes(rounds, "with", "without"),
        ),
        ...ghzFigures(rounds),
      ],
      notes: [
        `ghz loads one instance without telemetry, and another that has metrics enabled and traces 1% of calls. The collector received ${receiver.exports} OTLP exports with \`ValidateSession\` spans.`,
      ],
    };
  },
};

/** Starts an OTLP/HTTP receiver that counts the trace exports that mention ValidateSession. */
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
