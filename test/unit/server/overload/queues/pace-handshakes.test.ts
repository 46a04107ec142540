import { once } from "node:events";
import { type AddressInfo, connect as connectTcp, type Socket } from "node:net";
import { connect as connectTls, createServer } from "node:tls";

import { HANDSHAKE_WAIT_MAX_MS, HandshakeQueue } from "#server/overload/queues/handshake-queue.ts";
import {
  HELLO_BYTES_MAX,
  paceHandshakes,
  SILENCE_MAX_MS,
} from "#server/overload/queues/pace-handshakes.ts";
import { afterAll, expect, it, onTestFinished, vi } from "vitest";

import { eventually } from "../../../../kit/time/eventually.ts";
import { ManualClock } from "../../../../kit/time/manual-clock.ts";
import { TestCa } from "../../../../kit/tls/certificates.ts";

const host = "127.0.0.1";
const ca = new TestCa("handshakes");
afterAll(() => {
  ca.remove();
});
const { cert, key } = ca.issue({ names: `IP:${host}` });

/** Starts a TLS echo server. `started` has the ports of the peers that were passed to TLS. */
async function listen() {
  const clock = new ManualClock();
  const queue = new HandshakeQueue(clock);
  const started: unknown[] = [];
  const server = createServer({ cert, key }, (socket) => track(socket).socket.pipe(socket));
  server.prependListener("connection", (socket: Socket) => started.push(socket.remotePort));
  paceHandshakes(server, queue, clock);
  await once(server.listen(0, host), "listening");
  onTestFinished(() => void server.close());
  const { port } = server.address() as AddressInfo;
  return {
    clock,
    queue,
    server,
    started,
    tcp: () => track(connectTcp({ host, port })),
    tls: () => track(connectTls({ host, port, ca: ca.cert })),
    hold: () => vi.spyOn(queue, "endTurn").mockReturnValue(false),
  };
}

function track(socket: Socket) {
  onTestFinished(() => void socket.destroy());
  socket.on("error", () => undefined).resume();
  return { socket, closed: new Promise((resolve) => socket.once("close", resolve)) };
}

async function expectEcho({ socket }: { socket: Socket }): Promise<void> {
  socket.write("ping");
  expect(String(await once(socket, "data"))).toBe("ping");
}

it("serves a client without any timer while another is silent, and later closes only that one", async () => {
  const { clock, queue, started, tcp, tls } = await listen();
  const [silent, client] = [tcp(), tls()];
  await expectEcho(client);
  clock.advance(SILENCE_MAX_MS);
  await silent.closed;
  await expectEcho(client);
  expect(started).toEqual([client.socket.localPort]);
  expect(queue.closed.silent).toBe(1);
});

it("starts the newest handshake first, and none that has expired or whose peer has left", async () => {
  const { clock, queue, started, tls, hold } = await listen();
  const held = hold();
  async function dial(size: number) {
    const client = tls();
    await eventually(() => queue.size === size);
    return client;
  }
  const expired = await dial(1);
  clock.advance(HANDSHAKE_WAIT_MAX_MS);
  const [older, newer, gone] = [await dial(2), await dial(3), await dial(4)];
  gone.socket.destroy();
  await eventually(() => queue.size === 3);
  held.mockRestore();
  await Promise.all([expectEcho(older), expectEcho(newer), expired.closed]);
  expect(started).toEqual([newer.socket.localPort, older.socket.localPort]);
});

it("starts several handshakes in one turn after a busy one", async () => {
  const { clock, queue, tls, hold } = await listen();
  const held = hold();
  const clients = [tls(), tls(), tls()];
  await eventually(() => queue.size === 3);
  clock.advance(60);
  held.mockRestore();
  const continued = vi.spyOn(queue, "continueSlice");
  await Promise.all(clients.map(expectEcho));
  expect(continued).toHaveNthReturnedWith(2, true);
});

it("spends no TLS work on a peer that closed right after its first bytes", async () => {
  const { started, tcp } = await listen();
  const { socket, closed } = tcp();
  socket.write("hello", () => socket.destroy());
  await closed;
  const last = tcp();
  last.socket.end("hello");
  await last.closed;
  expect(started).toEqual([]);
});

it.each([
  ["is not TLS", 100, 1],
  ["is too large to buffer", HELLO_BYTES_MAX + 1, 0],
])("closes a connection whose data %s", async (_name, bytes, handshakes) => {
  const { started, tcp } = await listen();
  const { socket, closed } = tcp();
  socket.write("x".repeat(bytes));
  await closed;
  expect(started).toHaveLength(handshakes);
});

it("closes waiting connections once the listener has closed", async () => {
  const { queue, server, started, tls, hold } = await listen();
  const held = hold();
  tls();
  await eventually(() => queue.size === 1);
  held.mockRestore();
  await once(server.close(), "close");
  expect(started).toEqual([]);
});
