import { once } from "node:events";
import {
  type ClientHttp2Session,
  connect,
  constants,
  createServer,
  type Http2Server,
  type ServerHttp2Stream,
} from "node:http2";
import type { AddressInfo } from "node:net";

import { resolveLimits } from "#server/configuration/limits.ts";
import { Backpressure } from "#server/overload/queues/backpressure.ts";
import { afterEach, beforeEach, describe, expect, it } from "vitest";

import { freePort } from "../../../../kit/process/free-port.ts";
import { eventually } from "../../../../kit/time/eventually.ts";
import { ManualClock } from "../../../../kit/time/manual-clock.ts";

let clock: ManualClock;
let backpressure: Backpressure;
let server: Http2Server;
let clients: ClientHttp2Session[];
/** The calls that were started, and that stay open until a test ends them. */
let started: { stream: ServerHttp2Stream; timeout: unknown }[];
let refused: unknown[];
let onArrival: (stream: ServerHttp2Stream) => void;

function kindOf(path: string) {
  if (/WatchRevocations|StreamSyncs/.test(path)) return "long-lived";
  return /^\/revoke|RevocationService/.test(path) ? "priority" : "budgeted";
}

beforeEach(async () => {
  clock = new ManualClock();
  backpressure = new Backpressure(resolveLimits({}, { hasCallers: false }), clock);
  clients = [];
  started = [];
  refused = [];
  onArrival = () => undefined;
  server = createServer({ settings: { maxConcurrentStreams: 256 } });
  server.on("session", (session) => backpressure.open(session));
  server.on("stream", (stream: ServerHttp2Stream, headers) => {
    // Uses up the turn's starts, so that the call has to wait.
    if (headers[":path"] === "/queued") while (backpressure.queue.tryStart(1));
    backpressure.admit({
      stream,
      headers,
      kind: kindOf(headers[":path"] ?? ""),
      callerKey: "shop",
      start: () => started.push({ stream, timeout: headers["grpc-timeout"] }),
      refuse: () => {
        refused.push(headers["grpc-timeout"]);
        stream.respond({}, { endStream: true });
      },
    });
    onArrival(stream);
  });
  // The tests count connections, and another test's client may redial an ephemeral port.
  await once(server.listen(await freePort(), "127.0.0.1"), "listening");
});

afterEach(async () => {
  // A call that started later would be recorded for the next test.
  await eventually(() => !backpressure.hasWaitingCalls);
  for (const { stream } of started) stream.on("error", () => undefined);
  for (const client of clients) client.destroy();
  server.close();
});

async function open(): Promise<ClientHttp2Session> {
  const client = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  clients.push(client);
  await once(client, "remoteSettings");
  await roundTrip(client);
  return client;
}

async function roundTrip(client: ClientHttp2Session): Promise<void> {
  await new Promise((resolve) => client.ping(resolve));
}

function send(client: ClientHttp2Session, count: number, headers: object = {}): void {
  for (let index = 0; index < count; index += 1) {
    client
      .request({ ":path": "/validate", ...headers })
      .on("error", () => undefined)
      .resume();
  }
}

async function limitOf(client: ClientHttp2Session): Promise<number | undefined> {
  await roundTrip(client);
  return client.remoteSettings.maxConcurrentStreams;
}

describe("a connection's stream limit", () => {
  it.each([
    ["a late event loop", { eventLoopMs: 500, storeMs: 0 }],
    ["a slow store", { eventLoopMs: 0, storeMs: 750 }],
  ])("falls after %s, but only when no call can be in transit", async (_cause, late) => {
    const client = await open();
    send(client, 200);
    await eventually(() => started.length === 200);
    backpressure.sample(late);
    backpressure.sample(late);

    send(client, 55);
    await eventually(() => started.length === 255);
    expect(await limitOf(client)).toBe(256);
    send(client, 1);
    await eventually(() => started.length === 256);
    expect(await limitOf(client)).toBe(128);
  });

  it("falls before it is used up once a call has waited too long in the queue", async () => {
    const client = await open();
    send(client, 200);
    await eventually(() => started.length === 200);
    for (let count = 0; count < 2; count += 1)
      backpressure.sample({ eventLoopMs: 500, storeMs: 0 });
    onArrival = () => {
      clock.advance(600);
    };
    send(client, 1, { ":path": "/queued", "grpc-timeout": "1S" });
    await eventually(() => refused.length === 1);
    expect(await limitOf(client)).toBe(256);

    send(client, 1);
    await eventually(() => started.length === 201);
    expect(await limitOf(client)).toBe(128);
  });

  it("falls at once in a flood, except on a connection that carries only revocations", async () => {
    const [idle, revoker] = [await open(), await open()];
    for (let count = 1; count <= 10; count += 1) {
      send(await open(), 102);
      await eventually(() => started.length === count * 102);
    }
    const last = await open();
    send(last, 4);
    await eventually(() => started.length === 1024);
    // The 13 connections divide 1,024 calls, because any of them may have unread calls.
    expect(await limitOf(idle)).toBe(78);
    send(revoker, 256, { ":path": "/revoke" });
    await eventually(() => started.length === 1024 + 256);

    // Ten connections share what the last one leaves of the budget of 1,843.
    expect(await limitOf(last)).toBe(183);
    expect(await limitOf(revoker)).toBe(256);
  });
});

describe("a connection with few slots whose call has waited in the queue", () => {
  it.each([
    { outcome: "is paused", other: "/validate", batch: 9 },
    { outcome: "is not paused after a revocation", other: "/revoke", batch: 0 },
  ])("$outcome", async ({ other, batch }) => {
    const limits = { ...resolveLimits({}, { hasCallers: false }), callsInFlightMax: 20 };
    backpressure = new Backpressure(limits, clock);
    const client = await open();
    onArrival = () => {
      clock.advance(100);
    };
    send(client, 1, { ":path": other });
    send(client, 1, { ":path": "/queued" });
    await eventually(() => started.length === 2);

    const stream = started[1]?.stream;
    stream?.respond({}, { endStream: true });
    const queued = await new Promise((resolve) => {
      stream?.once("close", () => {
        resolve(backpressure.queue.size);
      });
    });
    expect(queued).toBe(batch);

    send(client, 2);
    await eventually(() => started.length === 4);
  });
});

describe("a client that cancels a call on a full connection", () => {
  /** Fills a connection, and cancels the first call. */
  async function cancelOne() {
    const client = await open();
    const expired = client.request({ ":path": "/validate" }).on("error", () => undefined);
    send(client, 255);
    await eventually(() => started.length === 256);
    const closed = once(started[0].stream, "close");
    expired.close(constants.NGHTTP2_CANCEL);
    await closed;
    return client;
  }

  it("has the eight oldest calls of its own queue refused, and the next one started", async () => {
    const client = await cancelOne();
    // These queue for the one free stream. Node 26 itself refuses a call that arrives with the reset.
    for (let index = 1; index <= 9; index += 1) {
      send(client, 1, { "grpc-timeout": `${index}H` });
    }

    await eventually(() => started.length === 257);
    expect(refused).toEqual(["1H", "2H", "3H", "4H", "5H", "6H", "7H", "8H"]);
    expect(started[256]?.timeout).toBe("9H");
  });

  it("has no call refused once most of its streams are free", async () => {
    const client = await cancelOne();
    await Promise.all(
      started.slice(1).map(async ({ stream }) => {
        stream.respond({}, { endStream: true });
        await once(stream, "close");
      }),
    );

    send(client, 10);
    await eventually(() => started.length === 266);
    expect(refused).toEqual([]);
  });

  it("has no call refused a second later", async () => {
    const client = await cancelOne();

    clock.advance(1000);
    send(client, 1);
    await eventually(() => started.length === 257);
    expect(refused).toEqual([]);
  });
});

describe("a queued call", () => {
  it("starts with the wait deducted from its deadline, unless half of it has passed", async () => {
    onArrival = () => {
      clock.advance(600);
    };
    const client = await open();
    for (const timeout of ["2S", "1500000u", "1000m", "99999999H", "soon", undefined]) {
      const before = started.length + refused.length;
      send(client, 1, { ":path": "/queued", "grpc-timeout": timeout });
      await eventually(() => started.length + refused.length > before);
    }

    const timeouts = started.map(({ timeout }) => timeout);
    expect(timeouts).toEqual(["1400m", "900m", "99999999H", "soon", undefined]);
    expect(refused).toEqual(["1000m"]);
  });

  it("does not delay a stream message of its caller", async () => {
    const order: number[] = [];
    let arrived = 0;
    onArrival = () => {
      arrived += 1;
      if (arrived < 100) return;
      backpressure.queue.add("shop", {
        cost: 1,
        start: () => order.push(backpressure.queue.size) > 0,
        refuse: () => undefined,
      });
    };
    send(await open(), 100, { ":path": "/queued" });
    await eventually(() => order.length === 1);

    expect(order[0]).toBeGreaterThan(0);
  });

  it("is not started if it was reset meanwhile", async () => {
    onArrival = (stream) => {
      onArrival = () => undefined;
      stream.close(constants.NGHTTP2_INTERNAL_ERROR);
    };
    const client = await open();
    send(client, 1, { ":path": "/queued", "grpc-timeout": "1H" });
    send(client, 1, { ":path": "/queued", "grpc-timeout": "2S" });
    await eventually(() => started.length > 0);

    expect(started.map(({ timeout }) => timeout)).toEqual(["2000m"]);
  });
});

describe.each(["SyncRevocations", "StreamSyncs", "WatchRevocations"])("a burst of %s", (method) => {
  const call = { ":path": `/coatcheck.v1.RevocationService/${method}` };

  it("starts a few calls in each turn, and does not delay other calls", async () => {
    const client = await open();
    const startedOnArrival: number[] = [];
    onArrival = () => startedOnArrival.push(started.length);

    send(client, 100, call);
    send(client, 1, { ":path": "/revoke" });
    send(client, 1);

    await eventually(() => started.length === 102);
    expect(startedOnArrival.slice(-3)).toEqual([22, 23, 24]);
    expect(refused).toEqual([]);
  });

  it("loses the calls that have waited for half of their timeout", async () => {
    const client = await open();
    onArrival = () => {
      clock.advance(4);
    };

    send(client, 100, { ...call, "grpc-timeout": "400m" });

    await eventually(() => started.length + refused.length === 100);
    // The first 22 start at once, and the last 50 have waited for 200 ms or less.
    expect([started.length, refused.length]).toEqual([72, 28]);
  });
});

describe("the queue of Syncs and streams", () => {
  const service = "/coatcheck.v1.RevocationService";

  it("takes no unknown method, whose name a refusal would add to the metrics", async () => {
    send(await open(), 100, { ":path": `${service}/Unknown`, "grpc-timeout": "1u" });
    onArrival = () => {
      clock.advance(1);
    };

    await eventually(() => started.length + refused.length === 100);
    expect(refused).toEqual([]);
  });

  it("lets a Sync overtake new streams, and reports its delay", async () => {
    const client = await open();
    let delayMs = 0;
    onArrival = () => {
      clock.advance(1);
      delayMs = backpressure.delayMs;
    };

    send(client, 100, { ":path": `${service}/WatchRevocations` });
    send(client, 1, { ":path": `${service}/SyncRevocations`, "grpc-timeout": "1S" });

    await eventually(() => started.length === 101);
    expect(started.findIndex(({ timeout }) => timeout !== undefined)).toBe(23);
    expect(delayMs).toBe(79);
  });
});
