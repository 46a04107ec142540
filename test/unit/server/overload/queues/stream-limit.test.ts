import { once } from "node:events";
import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  constants,
  createServer,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from "node:http2";
import type { AddressInfo } from "node:net";

import { CallQueue } from "#server/overload/queues/call-queue.ts";
import { StreamLimit } from "#server/overload/queues/stream-limit.ts";
import { beforeEach, expect, it, onTestFinished } from "vitest";

import { eventually } from "../../../../kit/time/eventually.ts";
import { ManualClock } from "../../../../kit/time/manual-clock.ts";

let client: ClientHttp2Session;
let session: ServerHttp2Session;
let limit: StreamLimit;
let goawayCodes: number[];

beforeEach(async () => {
  const server = createServer({ settings: { maxConcurrentStreams: 256 } });
  server.on("session", (opened) => {
    const batching = { queue: new CallQueue(new ManualClock()), queueDelayTargetMs: 0 };
    session = opened;
    limit = new StreamLimit(opened, 256, batching);
  });
  server.on("stream", (stream: ServerHttp2Stream) => {
    stream.on("error", () => undefined);
    setImmediate(() => {
      if (!stream.destroyed) stream.respond({}, { endStream: true });
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  client = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  goawayCodes = [];
  client.on("error", () => undefined).on("goaway", (code: number) => goawayCodes.push(code));
  onTestFinished(() => {
    client.destroy();
    server.close();
  });
  await once(client, "remoteSettings");
  await restore();
});

function request(count: number): ClientHttp2Stream[] {
  return Array.from({ length: count }, () => client.request().on("error", () => undefined));
}

async function countRefused(streams: readonly ClientHttp2Stream[]): Promise<number> {
  await eventually(() => streams.every((stream) => stream.resume().destroyed));
  return streams.filter(({ rstCode }) => rstCode === constants.NGHTTP2_REFUSED_STREAM).length;
}

/** Restores the full limit, and sends a call that shows the server the ids that it missed. */
async function restore(): Promise<void> {
  limit.restore();
  await eventually(() => session.destroyed || !session.pendingSettingsAck);
  if (!session.destroyed) await countRefused(request(1));
}

it("stops lowering the limit early before Node would end the connection for the refusals", async () => {
  const refused: number[] = [];
  for (let round = 0; round < 6; round += 1) {
    const burst = request(250);
    limit.lower(10);
    refused.push(await countRefused(burst));
    await restore();
  }

  expect(goawayCodes).toEqual([]);
  expect(refused).toEqual([240, 154, 0, 0, 0, 0]);
});

it("does not count the ids of calls that the client never sent", async () => {
  // The method is missing from @types/node.
  (client as unknown as { setNextStreamID(id: number): void }).setNextStreamID(10_001);
  await countRefused(request(1));
  limit.lower(10);

  await eventually(() => client.remoteSettings.maxConcurrentStreams === 10);
  expect(goawayCodes).toEqual([]);
});

it("closes the connection gracefully if streams are refused although it seemed full", async () => {
  limit.open.budgeted = 256;
  for (let round = 0; round < 6 && !client.closed && !client.destroyed; round += 1) {
    const burst = request(250);
    limit.lower(10);
    await countRefused(burst);
    if (goawayCodes.length === 0) await restore();
  }

  expect(new Set(goawayCodes)).toEqual(new Set([constants.NGHTTP2_NO_ERROR]));
});
