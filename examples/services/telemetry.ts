// Node loads this file with --import, because the instrumentations must precede the libraries.

import { GrpcInstrumentation } from "@opentelemetry/instrumentation-grpc";
import { HttpInstrumentation } from "@opentelemetry/instrumentation-http";
import { NodeSDK } from "@opentelemetry/sdk-node";
import { register } from "import-in-the-middle/register-hooks.mjs";

export let telemetry: NodeSDK | undefined;

if (process.env["OTEL_EXPORTER_OTLP_ENDPOINT"] !== undefined) {
  // Without this loader hook, the instrumentations see only `require`, and not `import`.
  register({ include: ["@grpc/grpc-js", "node:https"] });
  const instrumentations = [new HttpInstrumentation(), new GrpcInstrumentation()];
  telemetry = new NodeSDK({ instrumentations });
  telemetry.start();
}
