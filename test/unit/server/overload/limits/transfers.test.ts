import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  constants,
  createServer,
  type Http2Server,
  type ServerHttp2Stream,
} from "node:http2";
import type { AddressInfo } from "node:net";

import { HeldBytes } from "#server/overload/limits/held-bytes.js";
import { Transfer, transferOf } from "#server/overload/limits/transfers.js";
import { afterEach, beforeEach, describe, expect, it } from "vitest";

import { eventually } from "../../../../kit/time/eventually.js";
import { ManualClock } from "../../../../kit/time/manual-clock.js";

const MIB = 1024 * 1024;
const CALL_BYTES = 16 * 1024;
const PIECE_BYTES = 64 * 1024;

let clock: ManualClock;
let held: HeldBytes;
let server: Http2Server;
let client: ClientHttp2Session;
let streams: ServerHttp2Stream[];

beforeEach(async () => {
  clock = new ManualClock();
  held = new HeldBytes(
    {
      transferWaitMaxMs: 5000,
      heldBytesPerConnectionMax: 16 * MIB,
      heldBytesPerCallerMax: 64 * MIB,
      heldBytesMax: 256 * MIB,
    },
    clock,
  );
  streams = [];
  server = createServer();
  server.on("stream", (stream) => {
    stream.on("error", () => undefined);
    const transfer = new Transfer(
      { heldBytes: held, clock },
      { connection: client, caller: "a" },
      stream,
    );
    transfer.countRequest();
    transfer.countReply();
    streams.push(stream);
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  client = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  client.on("error", () => undefined);
});

afterEach(() => {
  client.destroy();
  server.close();
});

/** Begins a request, and returns both ends of it. */
async function begin(): Promise<{ ours: ServerHttp2Stream; theirs: ClientHttp2Stream }> {
  const theirs = client.request({ ":method": "POST" });
  theirs.on("error", () => undefined);
  const ours = await eventually(() => streams.shift());
  return { ours, theirs };
}

/** Asks, and is answered with that many bytes, which nobody reads yet. */
async function ask(bytes: number) {
  const { ours, theirs } = await begin();
  theirs.end();
  await eventually(() => held.bytes === 0);
  let failure: unknown = "not written yet";
  ours.respond({ ":status": 200 });
  ours.write(Buffer.alloc(bytes, 7), (error) => {
    failure = error;
    ours.end();
  });
  return { ours, theirs, written: () => failure };
}

async function closed(stream: ClientHttp2Stream): Promise<number | undefined> {
  if (!stream.closed) await new Promise((resolve) => stream.once("close", resolve));
  return stream.rstCode;
}

describe("a request", () => {
  it("counts from its head to the end of its call, its bytes included", async () => {
    const { ours, theirs } = await begin();
    expect(held.bytes).toBe(CALL_BYTES);

    theirs.write(Buffer.alloc(1000));
    await eventually(() => held.bytes === CALL_BYTES + 1000);
    theirs.end();
    await eventually(() => held.bytes === 1000);
    clock.advance(60_000);
    expect(theirs.closed).toBe(false);

    ours.respond({ ":status": 200 }, { endStream: true });
    theirs.resume();
    await eventually(() => held.bytes === 0);
  });

  it("that is cancelled while it is worked on counts until that is over", async () => {
    const { ours, theirs } = await begin();
    theirs.end(Buffer.alloc(1000));
    await eventually(() => held.bytes === 1000);
    transferOf(ours)?.retainRequest();
    theirs.close(constants.NGHTTP2_CANCEL);
    await eventually(() => ours.closed);
    expect(held.bytes).toBe(1000);

    transferOf(ours)?.releaseRequest();
    expect(held.bytes).toBe(0);
  });

  it("that never ends is reset when its time is over", async () => {
    const { theirs } = await begin();
    clock.advance(4999);
    expect(theirs.closed).toBe(false);
    clock.advance(1);

    expect(await closed(theirs)).toBe(constants.NGHTTP2_ENHANCE_YOUR_CALM);
    expect(held.bytes).toBe(0);
  });

  it("that is cancelled counts no more", async () => {
    const { theirs } = await begin();
    theirs.close(constants.NGHTTP2_CANCEL);

    await eventually(() => held.bytes === 0);
  });

  it("that is cancelled while nobody reads it counts no more", async () => {
    const { ours, theirs } = await begin();
    ours.pause();
    theirs.write(Buffer.alloc(1000));
    theirs.close(constants.NGHTTP2_CANCEL);

    await eventually(() => held.bytes === 0);
  });
});

describe("a reply", () => {
  it("counts until it has gone, and arrives as it was", async () => {
    const { theirs, written } = await ask(MIB);
    // HTTP/2 lets a piece go before the reader makes room: 64 kB, less one byte.
    await eventually(() => held.bytes === MIB);

    let received = 0;
    let isWrong = false;
    theirs.on("data", (bytes: Buffer) => {
      received += bytes.length;
      isWrong ||= bytes.some((byte) => byte !== 7);
    });
    expect(await closed(theirs)).toBe(constants.NGHTTP2_NO_ERROR);

    expect({ received, isWrong }).toEqual({ received: MIB, isWrong: false });
    expect(written() ?? undefined).toBeUndefined();
    expect(held.bytes).toBe(0);
  });

  it("that nobody takes is reset when its time is over, and its bytes are let go", async () => {
    const { theirs, written } = await ask(MIB);
    clock.advance(4999);
    expect(theirs.closed).toBe(false);
    expect(held.bytes).toBe(MIB);
    clock.advance(1);

    expect(await closed(theirs)).toBe(constants.NGHTTP2_ENHANCE_YOUR_CALM);
    expect(held.bytes).toBe(0);
    await eventually(() => written() !== "not written yet");
  });

  it("is never reset while its reader takes a piece in each wait, however long it takes", async () => {
    const { theirs } = await ask(MIB);
    let waitedMs = 0;
    let stepBytes = 0;
    theirs.on("data", (bytes: Buffer) => {
      stepBytes += bytes.length;
      if (stepBytes >= PIECE_BYTES) theirs.pause();
    });
    theirs.pause();
    while (held.bytes > 0) {
      const before = held.bytes;
      stepBytes = 0;
      theirs.resume();
      await eventually(() => held.bytes < before);
      clock.advance(4000);
      waitedMs += 4000;
    }
    theirs.removeAllListeners("data");
    theirs.resume();

    expect(await closed(theirs)).toBe(constants.NGHTTP2_NO_ERROR);
    expect(waitedMs).toBeGreaterThan(20_000);
  });

  it("above the bound of its connection pushes out the one that has waited longest", async () => {
    const first = await ask(10 * MIB);
    clock.advance(1);
    const { ours, theirs } = await begin();
    theirs.end();
    await eventually(() => held.bytes === 10 * MIB);
    ours.respond({ ":status": 200 });
    ours.write(Buffer.alloc(7 * MIB));

    expect(await closed(first.theirs)).toBe(constants.NGHTTP2_ENHANCE_YOUR_CALM);
    expect(held.bytes).toBe(7 * MIB);
    expect(theirs.closed).toBe(false);
  });

  it("that ends with a status in the middle sends nothing after that, and breaks nothing", async () => {
    const { ours, theirs, written } = await ask(MIB);
    ours.end();
    theirs.resume();

    expect(await closed(theirs)).toBe(constants.NGHTTP2_NO_ERROR);
    await eventually(() => written() !== "not written yet");
    expect(held.bytes).toBe(0);
  });
});
