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

import { HeldBytes } from "#server/overload/limits/held-bytes.ts";
import { Transfer, transferOf } from "#server/overload/limits/transfers.ts";
import { afterEach, beforeEach, describe, expect, it } from "vitest";

import { eventually } from "../../../../kit/time/eventually.ts";
import { ManualClock } from "../../../../kit/time/manual-clock.ts";

const MIB = 1024 * 1024;
const CALL_BYTES = 16 * 1024;
const CHUNK_BYTES = 64 * 1024;

let clock: ManualClock;
let heldBytes: HeldBytes;
let server: Http2Server;
let client: ClientHttp2Session;
let streams: ServerHttp2Stream[];

beforeEach(async () => {
  clock = new ManualClock();
  heldBytes = new HeldBytes(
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
      { heldBytes, clock },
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
async function begin(): Promise<{ serverSide: ServerHttp2Stream; clientSide: ClientHttp2Stream }> {
  const clientSide = client.request({ ":method": "POST" });
  clientSide.on("error", () => undefined);
  const serverSide = await eventually(() => streams.shift());
  return { serverSide, clientSide };
}

/** Sends a request and writes a reply of `bytes`, which the client does not read yet. */
async function requestReply(bytes: number) {
  const { serverSide, clientSide } = await begin();
  clientSide.end();
  await eventually(() => heldBytes.bytes === 0);
  let failure: unknown = "not written yet";
  serverSide.respond({ ":status": 200 });
  serverSide.write(Buffer.alloc(bytes, 7), (error) => {
    failure = error;
    serverSide.end();
  });
  return { serverSide, clientSide, written: () => failure };
}

async function closed(stream: ClientHttp2Stream): Promise<number | undefined> {
  if (!stream.closed) await new Promise((resolve) => stream.once("close", resolve));
  return stream.rstCode;
}

describe("a request", () => {
  it("counts as held bytes from its headers to the end of its call", async () => {
    const { serverSide, clientSide } = await begin();
    expect(heldBytes.bytes).toBe(CALL_BYTES);

    clientSide.write(Buffer.alloc(1000));
    await eventually(() => heldBytes.bytes === CALL_BYTES + 1000);
    clientSide.end();
    await eventually(() => heldBytes.bytes === 1000);
    clock.advance(60_000);
    expect(clientSide.closed).toBe(false);

    serverSide.respond({ ":status": 200 }, { endStream: true });
    clientSide.resume();
    await eventually(() => heldBytes.bytes === 0);
  });

  it("that is cancelled during its handler counts until the handler ends", async () => {
    const { serverSide, clientSide } = await begin();
    clientSide.end(Buffer.alloc(1000));
    await eventually(() => heldBytes.bytes === 1000);
    transferOf(serverSide)?.retainRequest();
    clientSide.close(constants.NGHTTP2_CANCEL);
    await eventually(() => serverSide.closed);
    expect(heldBytes.bytes).toBe(1000);

    transferOf(serverSide)?.releaseRequest();
    expect(heldBytes.bytes).toBe(0);
  });

  it("that never ends is reset after the timeout", async () => {
    const { clientSide } = await begin();
    clock.advance(4999);
    expect(clientSide.closed).toBe(false);
    clock.advance(1);

    expect(await closed(clientSide)).toBe(constants.NGHTTP2_ENHANCE_YOUR_CALM);
    expect(heldBytes.bytes).toBe(0);
  });

  it("that is cancelled is released", async () => {
    const { clientSide } = await begin();
    clientSide.close(constants.NGHTTP2_CANCEL);

    await eventually(() => heldBytes.bytes === 0);
  });

  it("that is cancelled while its stream is paused is released", async () => {
    const { serverSide, clientSide } = await begin();
    serverSide.pause();
    clientSide.write(Buffer.alloc(1000));
    clientSide.close(constants.NGHTTP2_CANCEL);

    await eventually(() => heldBytes.bytes === 0);
  });
});

describe("a reply", () => {
  it("counts until it is sent, and arrives unchanged", async () => {
    const { clientSide, written } = await requestReply(MIB);
    // HTTP/2's initial window is one byte short of a 64 KiB chunk.
    await eventually(() => heldBytes.bytes === MIB);

    let received = 0;
    let isWrong = false;
    clientSide.on("data", (bytes: Buffer) => {
      received += bytes.length;
      isWrong ||= bytes.some((byte) => byte !== 7);
    });
    expect(await closed(clientSide)).toBe(constants.NGHTTP2_NO_ERROR);

    expect({ received, isWrong }).toEqual({ received: MIB, isWrong: false });
    expect(written() ?? undefined).toBeUndefined();
    expect(heldBytes.bytes).toBe(0);
  });

  it("that is not read is reset after the timeout, and its bytes are released", async () => {
    const { clientSide, written } = await requestReply(MIB);
    clock.advance(4999);
    expect(clientSide.closed).toBe(false);
    expect(heldBytes.bytes).toBe(MIB);
    clock.advance(1);

    expect(await closed(clientSide)).toBe(constants.NGHTTP2_ENHANCE_YOUR_CALM);
    expect(heldBytes.bytes).toBe(0);
    await eventually(() => written() !== "not written yet");
  });

  it("is never reset while the client reads a chunk within each timeout", async () => {
    const { clientSide } = await requestReply(MIB);
    let waitedMs = 0;
    let stepBytes = 0;
    clientSide.on("data", (bytes: Buffer) => {
      stepBytes += bytes.length;
      if (stepBytes >= CHUNK_BYTES) clientSide.pause();
    });
    clientSide.pause();
    while (heldBytes.bytes > 0) {
      const before = heldBytes.bytes;
      stepBytes = 0;
      clientSide.resume();
      await eventually(() => heldBytes.bytes < before);
      clock.advance(4000);
      waitedMs += 4000;
    }
    clientSide.removeAllListeners("data");
    clientSide.resume();

    expect(await closed(clientSide)).toBe(constants.NGHTTP2_NO_ERROR);
    expect(waitedMs).toBeGreaterThan(20_000);
  });

  it("above its connection's limit evicts the reply that has waited longest", async () => {
    const first = await requestReply(10 * MIB);
    clock.advance(1);
    const { serverSide, clientSide } = await begin();
    clientSide.end();
    await eventually(() => heldBytes.bytes === 10 * MIB);
    serverSide.respond({ ":status": 200 });
    serverSide.write(Buffer.alloc(7 * MIB));

    expect(await closed(first.clientSide)).toBe(constants.NGHTTP2_ENHANCE_YOUR_CALM);
    expect(heldBytes.bytes).toBe(7 * MIB);
    expect(clientSide.closed).toBe(false);
  });

  it("that is ended midway sends nothing more, and closes cleanly", async () => {
    const { serverSide, clientSide, written } = await requestReply(MIB);
    serverSide.end();
    clientSide.resume();

    expect(await closed(clientSide)).toBe(constants.NGHTTP2_NO_ERROR);
    await eventually(() => written() !== "not written yet");
    expect(heldBytes.bytes).toBe(0);
  });
});
