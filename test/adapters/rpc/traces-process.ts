// A grpc-js service under OpenTelemetry's gRPC instrumentation, and a Connect service. It prints
// their ports. Each call returns a `TraceReport` as JSON.

import { once } from "node:events";
import { createServer } from "node:http2";
import { createRequire } from "node:module";
import type { AddressInfo } from "node:net";
import { promisify } from "node:util";

import { create, toBinary } from "@bufbuild/protobuf";
import { StringValueSchema } from "@bufbuild/protobuf/wkt";
import { connectNodeAdapter } from "@connectrpc/connect-node";
import type * as Grpc from "@grpc/grpc-js";
import { propagation, trace } from "@opentelemetry/api";
import { W3CTraceContextPropagator } from "@opentelemetry/core";
import { GrpcInstrumentation } from "@opentelemetry/instrumentation-grpc";

import { traceService } from "../../kit/telemetry/service-traces.ts";
import { Account } from "../web/frameworks/connect-service.ts";

/** What a handler observed. */
export interface TraceReport {
  /** The parent of each cache miss since the last report, as `traceId-spanId`. */
  readonly parents: string[];
  /** The handler's active span, in the same format. */
  readonly active?: string;
}

const traces = traceService();
const { tracerProvider } = traces;
propagation.setGlobalPropagator(new W3CTraceContextPropagator());
new GrpcInstrumentation().setTracerProvider(tracerProvider);
// Without a loader hook, the instrumentation patches only modules that are loaded with `require`.
const grpc = createRequire(import.meta.url)("@grpc/grpc-js") as typeof Grpc;
const forGrpc = await import("@coatcheck/client/grpc");
const forConnect = await import("@coatcheck/client/connect");
const { createTestClient } = await import("../../kit/clients/sdk.ts");

// Without a cache, every check of a call is a miss.
const sessions = createTestClient(process.argv[2] ?? "", { tracerProvider, cacheEntriesMax: 0 });

// A requirement needs a check of its own.
const rules = { "/shop.Account/Feed": { minAal: 1 }, "/shop.Account/Me": { minAal: 1 } } as const;

function report(): { value: string } {
  const misses = traces
    .spans()
    .splice(0)
    .filter(({ name }) => name === "coatcheck.validate");
  const [active, ...parents] = [
    trace.getActiveSpan()?.spanContext(),
    ...misses.map((span) => span.parentSpanContext),
  ].map((span) => span && `${span.traceId}-${span.spanId}`);
  return { value: JSON.stringify({ parents, active }) };
}

const server = new grpc.Server({ interceptors: [forGrpc.coatcheck(sessions, { rules })] });
server.register(
  "/shop.Account/Feed",
  (call: Grpc.ServerWritableStream<unknown, { value: string }>) => {
    call.write(report());
    call.end();
  },
  (message: { value: string }) =>
    Buffer.from(toBinary(StringValueSchema, create(StringValueSchema, message))),
  (bytes): unknown => bytes,
  "serverStream",
);
const insecure = grpc.ServerCredentials.createInsecure();
const grpcPort = await promisify(server.bindAsync.bind(server))("127.0.0.1:0", insecure);

const handler = connectNodeAdapter({
  interceptors: [
    (next) => (request) =>
      request.header.has("own-span") ? traces.request("own", () => next(request)) : next(request),
    forConnect.coatcheck(sessions, { rules }),
  ],
  routes: (router) =>
    router.service(Account, {
      me: report,
      async *feed() {
        yield await Promise.resolve(report());
      },
    }),
});
const connect = createServer(handler).listen(0, "127.0.0.1");
await once(connect, "listening");
process.stdout.write(`ports ${grpcPort} ${(connect.address() as AddressInfo).port}\n`);
