// The streaming baseline: grpc-js without application logic. RevokeSession writes the same recorded
// bytes to every open watch stream, and the echo stream returns each message. A Sync on a stream is
// answered at once with "nothing has changed".

import { promisify } from "node:util";

import {
  RevocationServiceService,
  RevokeSessionResponse,
  StreamSyncsResponse,
  SyncRevocationsResponse,
  WatchRevocationsResponse,
} from "@coatcheck/proto";
import { decodeRequestFrames, encodeItem } from "@coatcheck/proto/internal/item-frames";
import {
  type sendUnaryData,
  Server,
  ServerCredentials,
  type ServerDuplexStream,
  type ServerWritableStream,
} from "@grpc/grpc-js";

import { passThrough, PATHS } from "../bare-service.ts";
import { serveCalls } from "./serve-calls.ts";

const message = Buffer.from(process.argv[2] ?? "", "base64");
const revokeResponse = Buffer.from(
  RevokeSessionResponse.encode(RevokeSessionResponse.create({ found: true })).finish(),
);
const openedMessage = Buffer.from(
  WatchRevocationsResponse.encode(
    WatchRevocationsResponse.create({ body: { $case: "opened", value: {} } }),
  ).finish(),
);
const unchanged = {
  $case: "renewal",
  value: SyncRevocationsResponse.create({ unchangedPartitions: 0xffff }),
} as const;
const NO_FIELDS = new Set<number>();
const streams: ServerWritableStream<Buffer, Buffer>[] = [];

function watch(stream: ServerWritableStream<Buffer, Buffer>): void {
  streams.push(stream);
  stream.write(openedMessage);
}

function revoke(_call: unknown, callback: sendUnaryData<Buffer>): void {
  callback(null, revokeResponse);
  for (const stream of streams) stream.write(message);
}

function echo(stream: ServerDuplexStream<Buffer, Buffer>): void {
  stream.on("data", (bytes: Buffer) => stream.write(bytes));
}

function renew(stream: ServerDuplexStream<Buffer, Uint8Array>): void {
  stream.on("end", () => stream.end());
  stream.on("data", (bytes: Buffer) => {
    const items = decodeRequestFrames(bytes, NO_FIELDS).map(({ id }) => ({
      id,
      result: unchanged,
    }));
    stream.write(encodeItem(StreamSyncsResponse, { items, credit: 0, retiring: false }));
  });
}

function toBuffer({ buffer, byteOffset, length }: Uint8Array): Buffer {
  return Buffer.from(buffer, byteOffset, length);
}

const server = new Server({ "grpc.enable_channelz": 0 });
server.register(PATHS.watch, watch, passThrough, passThrough, "serverStream");
server.register(PATHS.revoke, revoke, passThrough, passThrough, "unary");
server.register(RevocationServiceService.streamSyncs.path, renew, toBuffer, passThrough, "bidi");
server.register(PATHS.echo, echo, passThrough, passThrough, "bidi");

const calls = {
  async listen() {
    const bind = promisify(server.bindAsync.bind(server));
    return `127.0.0.1:${await bind("127.0.0.1:0", ServerCredentials.createInsecure())}`;
  },
};
export type BareServer = typeof calls;
serveCalls(calls);
