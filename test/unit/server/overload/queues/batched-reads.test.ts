import { once } from "node:events";
import {
  type ClientHttp2Session,
  connect,
  createSecureServer,
  createServer,
  type ServerHttp2Session,
} from "node:http2";
import type { AddressInfo, Socket } from "node:net";

import { BatchedReads } from "#server/overload/queues/batched-reads.ts";
import type { CallQueue } from "#server/overload/queues/call-queue.ts";
import { afterAll, describe, expect, it, onTestFinished } from "vitest";

import { eventually } from "../../../../kit/time/eventually.ts";
import { TestCa } from "../../../../kit/tls/certificates.ts";

const ca = new TestCa();
const { cert, key } = ca.issue({ names: "IP:127.0.0.1" });

afterAll(() => {
  ca.remove();
});

/** A real connection, with a queue whose turns the test decides. */
async function connection(scheme = "http") {
  const server = scheme === "http" ? createServer() : createSecureServer({ cert, key });
  const arrived: unknown[] = [];
  server.on("stream", (stream, headers) => {
    arrived.push(headers[":path"]);
    stream.on("error", () => undefined);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  async function open(): Promise<ClientHttp2Session> {
    const { port } = server.address() as AddressInfo;
    const opened = connect(`${scheme}://127.0.0.1:${port}`, { ca: ca.cert });
    onTestFinished(() => {
      opened.destroy();
    });
    await once(opened, "remoteSettings");
    await new Promise((resolve) => opened.ping(resolve));
    return opened;
  }
  const [[socket], [session], client] = (await Promise.all([
    once(server, "connection"),
    once(server, "session"),
    open(),
  ])) as [[Socket], [ServerHttp2Session], ClientHttp2Session];
  const entries: Parameters<CallQueue["add"]>[1][] = [];
  const queue = {
    isCrowded: false,
    add: (_caller: string, entry: (typeof entries)[number]) => void entries.push(entry),
  };
  const reads = new BatchedReads(session, { queue, queueDelayTargetMs: 50 });
  reads.waitedMs = 100;
  return { reads, queue, entries, arrived, client, session, socket, open };
}

describe.each(["http", "https"])("a paused %s connection", (scheme) => {
  it("is not read until its turn, and then has one batch prepaid", async () => {
    const { reads, entries, arrived, client, open } = await connection(scheme);
    reads.pause("shop", 1);
    reads.pause("shop", 1);
    for (const path of ["/a", "/b"]) client.request({ ":path": path }).on("error", () => undefined);
    // Meanwhile, the server reads everything else that is ready.
    await open();

    expect(arrived).toEqual([]);
    expect(entries.map(({ cost }) => cost)).toEqual([2]);
    expect(reads.takePrepaid()).toBe(false);

    entries[0]?.start(100);
    await eventually(() => arrived.length === 2);
    expect([1, 2, 3].map(() => reads.takePrepaid())).toEqual([true, true, false]);
  });

  it("is read again, without a prepaid batch, if the queue overflows", async () => {
    const { reads, entries, arrived, client } = await connection(scheme);
    reads.pause("shop", 1);
    client.request({ ":path": "/a" }).on("error", () => undefined);
    entries[0]?.refuse();

    await eventually(() => arrived.length === 1);
    expect(reads.takePrepaid()).toBe(false);
  });

  it("closes its socket even if its session was closed during the pause", async () => {
    const { reads, entries, client, session, socket } = await connection(scheme);
    reads.pause("shop", 1);
    session.close();
    await once(client, "close");
    entries[0]?.start(100);

    await eventually(() => socket.destroyed);
    expect(session.destroyed).toBe(true);
  });
});

describe("the size of a batch", () => {
  it.each([
    { when: "calls hardly wait", waitedMs: 25, expected: 0 },
    { when: "the connection has many slots", slots: 33, expected: 0 },
    { when: "the connection has some slots", slots: 20, expected: 20 },
    { when: "a longer wait is affordable", size: 2, waitedMs: 430, expected: 3 },
    { when: "a longer wait is not affordable", size: 2, waitedMs: 440, expected: 2 },
    { when: "a garbage collection delayed it", size: 3, waitedMs: 850, expected: 3 },
    { when: "the wait nears a second", size: 3, waitedMs: 860, expected: 2 },
    { when: "the wait nears a short deadline", size: 2, timeoutMs: 110, expected: 0 },
    { when: "the queue is crowded", size: 3, isCrowded: true, expected: 3 },
    { when: "it is at its maximum", size: 6, expected: 6 },
  ])("is $expected when $when", async ({ slots = 1, isCrowded = false, expected, ...given }) => {
    const { reads, queue, entries } = await connection();
    const { size = 0, waitedMs = 100, timeoutMs = Infinity } = given;
    Object.assign(reads, { size, waitedMs, timeoutMs });
    queue.isCrowded = isCrowded;
    reads.pause("shop", slots);

    expect(reads.size).toBe(expected);
    expect(entries).toHaveLength(Math.min(1, expected));
  });
});
