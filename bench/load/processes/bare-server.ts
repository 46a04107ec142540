// The limit of the transport: grpc-js with nothing behind it. A RevokeSession writes the same
// recorded bytes to every open stream, and an echo stream sends back what it gets.

import { promisify } from "node:util";

import { RevokeSessionResponse, WatchRevocationsResponse } from "@coatcheck/proto";
import {
  type sendUnaryData,
  Server,
  ServerCredentials,
  type ServerDuplexStream,
  type ServerWritableStream,
} from "@grpc/grpc-js";

import { asItIs, PATHS } from "../bare-service.js";
import { answerCalls } from "./answer-calls.js";

const message = Buffer.from(process.argv[2] ?? "", "base64");
const found = Buffer.from(
  RevokeSessionResponse.encode(RevokeSessionResponse.create({ found: true })).finish(),
);
const opened = Buffer.from(
  WatchRevocationsResponse.encode(
    WatchRevocationsResponse.create({ body: { $case: "opened", value: {} } }),
  ).finish(),
);
const streams: ServerWritableStream<Buffer, Buffer>[] = [];

function watch(stream: ServerWritableStream<Buffer, Buffer>): void {
  streams.push(stream);
  stream.write(opened);
}

function revoke(_call: unknown, answer: sendUnaryData<Buffer>): void {
  answer(null, found);
  for (const stream of streams) stream.write(message);
}

function echo(stream: ServerDuplexStream<Buffer, Buffer>): void {
  stream.on("data", (bytes: Buffer) => stream.write(bytes));
}

const server = new Server({ "grpc.enable_channelz": 0 });
server.register(PATHS.watch, watch, asItIs, asItIs, "serverStream");
server.register(PATHS.revoke, revoke, asItIs, asItIs, "unary");
server.register(PATHS.echo, echo, asItIs, asItIs, "bidi");

const calls = {
  async listen() {
    const bind = promisify(server.bindAsync.bind(server));
    return `127.0.0.1:${await bind("127.0.0.1:0", ServerCredentials.createInsecure())}`;
  },
};
export type BareServer = typeof calls;
answerCalls(calls);
