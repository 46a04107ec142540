import { once } from "node:events";
import { connect, createServer, type Server, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { connect as connectTls } from "node:tls";

import { afterEach, beforeEach, describe, expect, it } from "vitest";

import { deployment } from "../deployment/vitest.ts";
import { listeningPort } from "../process/free-port.ts";
import { eventually } from "../time/eventually.ts";
import { startTcpProxy, type TcpProxy } from "./tcp-proxy.ts";

/** Long enough for loopback to deliver any bytes that are in flight. */
const QUIET_MS = 60;

/** A connection through the proxy, as its client sees it. */
class Caller {
  readonly socket: Socket;
  received = "";
  isClosed = false;
  error: unknown;

  constructor(port: number, socket = connect(port, "127.0.0.1")) {
    this.socket = socket;
    this.socket.on("data", (chunk) => (this.received += chunk.toString()));
    this.socket.on("error", (error) => (this.error = error));
    this.socket.on("close", () => (this.isClosed = true));
  }
}

/** Starts a server that sends `greeting` to each client, and then echoes. */
async function startGreeter(greeting: string): Promise<{ readonly port: number }> {
  const server = deployment.use(
    createServer((socket) => {
      socket.on("error", () => undefined).write(greeting);
      socket.pipe(socket);
    }),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  return { port: listeningPort(server.address()) };
}

describe("TcpProxy", () => {
  let server: Server;
  let proxy: TcpProxy;
  let atServer: string;
  let serverSockets: Socket[];
  let client: Caller;

  beforeEach(async () => {
    atServer = "";
    serverSockets = [];
    server = createServer((socket) => {
      serverSockets.push(socket);
      socket.on("error", () => undefined);
      socket.on("data", (chunk) => {
        atServer += chunk.toString();
        socket.write(`echo:${chunk.toString()}`);
      });
    });
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    proxy = await startTcpProxy({ targetPort: listeningPort(server.address()) });
    client = new Caller(proxy.port);
    client.socket.write("a");
    await eventually(() => client.received === "echo:a");
  });

  afterEach(async () => {
    client.socket.destroy();
    await proxy.close();
    await new Promise((resolve) => server.close(resolve));
  });

  it("forwards both ways, and counts bytes and connections", () => {
    expect(proxy.bytes).toEqual({ "client-to-server": 1, "server-to-client": 6 });
    expect(proxy.connectionCount).toBe(1);
    expect(proxy.acceptedCount).toBe(1);
  });

  it("resets open and new connections while it is cut", async () => {
    proxy.cut();
    await eventually(() => client.isClosed && proxy.connectionCount === 0);

    client = new Caller(proxy.port);
    await eventually(() => client.isClosed);
    expect(serverSockets).toHaveLength(1);

    proxy.heal();
    client = new Caller(proxy.port);
    client.socket.write("b");
    await eventually(() => client.received === "echo:b");
  });

  it("stalls one direction without closing anything, and loses no byte", async () => {
    proxy.stall("server-to-client");
    client.socket.write("b");
    await eventually(() => atServer === "ab");
    await sleep(QUIET_MS);
    expect(client.received).toBe("echo:a");
    expect(client.isClosed).toBe(false);

    proxy.heal();
    await eventually(() => client.received === "echo:aecho:b");
  });

  it("delivers a stalled connection's FIN only after its queued bytes", async () => {
    let serverSawEnd = false;
    serverSockets[0]?.on("end", () => (serverSawEnd = true));
    proxy.stall("client-to-server");
    client.socket.end("b");
    await sleep(QUIET_MS);
    expect(serverSawEnd).toBe(false);

    proxy.heal();
    await eventually(() => serverSawEnd);
    expect(atServer).toBe("ab");
  });

  it("drops everything silently in a blackhole, and resets those connections when it heals", async () => {
    proxy.blackhole();
    client.socket.write("b");
    const unserved = new Caller(proxy.port);
    await sleep(QUIET_MS);
    expect(atServer).toBe("a");
    expect(client.isClosed).toBe(false);
    expect(serverSockets).toHaveLength(1);

    let serverSocketClosed = false;
    serverSockets[0]?.on("close", () => (serverSocketClosed = true));
    proxy.heal();
    await eventually(() => client.isClosed && unserved.isClosed && serverSocketClosed);
    expect(atServer).toBe("a");
  });

  it("drops the server's bytes and its close in a blackhole", async () => {
    proxy.blackhole();

    serverSockets[0]?.end("!");

    await eventually(() => proxy.faultCount === 2);
    await sleep(QUIET_MS);
    expect([client.received, client.isClosed]).toEqual(["echo:a", false]);
  });

  it.each(["cut", "delay", "fragment", "resetAfterBytes"] as const)(
    "counts the fault %s, and stops injecting it after healing",
    async (fault) => {
      expect(proxy.faultCount).toBe(0);
      proxy[fault](1);
      client.socket.write("b");
      await eventually(() => client.isClosed || client.received === "echo:aecho:b");
      const { faultCount } = proxy;
      expect(faultCount).toBeGreaterThan(0);

      proxy.heal();
      await connectSecond();

      expect(proxy.faultCount).toBe(faultCount);
    },
  );

  it("can heal and leave the blackholed connections dead", async () => {
    proxy.blackhole();
    client.socket.write("b");
    await sleep(QUIET_MS);
    proxy.healWithoutReset();

    const next = new Caller(proxy.port);
    next.socket.write("c");
    await eventually(() => next.received === "echo:c");
    client.socket.write("d");
    await sleep(QUIET_MS);
    expect(client.received).toBe("echo:a");
    expect(client.isClosed).toBe(false);
  });

  it("delivers late and in order under a delay", async () => {
    proxy.delay(50);
    const sentAtMs = performance.now();
    client.socket.write("b");
    await sleep(5);
    client.socket.write("c");

    await eventually(() => client.received === "echo:aecho:becho:c");

    expect(performance.now() - sentAtMs).toBeGreaterThanOrEqual(99);
  });

  it("keeps the order of fragments under jitter", async () => {
    const text = Array.from({ length: 50 }, (_, at) => `${String(at)};`).join("");
    proxy.delay(0, 10);
    proxy.fragment(3);

    client.socket.write(text);

    await eventually(() => atServer === `a${text}`);
    await eventually(() => client.received.replaceAll("echo:", "") === `a${text}`);
  });

  it("resets a connection in the middle of a reply, and the next one too, until it heals", async () => {
    proxy.fragment(1);
    proxy.resetAfterBytes(3);
    client.socket.write("b");
    await eventually(() => client.isClosed);
    expect(client.received).toBe("echo:aecho");
    client = new Caller(proxy.port);
    client.socket.write("c");
    await eventually(() => client.isClosed);

    proxy.heal();
    client = new Caller(proxy.port);
    client.socket.write("d");

    await eventually(() => client.received === "echo:d");
  });

  async function connectSecond(): Promise<Caller> {
    const second = new Caller(proxy.port);
    second.socket.write("x");
    await eventually(() => second.received === "echo:x");
    return second;
  }

  it.each([
    ["client-to-server", { "client-to-server": 1, "server-to-client": 7 }],
    ["server-to-client", { "client-to-server": 2, "server-to-client": 6 }],
    ["both", { "client-to-server": 1, "server-to-client": 6 }],
  ] as const)("stalls %s, and counts the fault", async (direction, bytes) => {
    proxy.stall(direction);
    client.socket.write("b");
    serverSockets[0]?.write("!");
    await eventually(() => proxy.faultCount > 0);
    await sleep(QUIET_MS);

    await expect.poll(() => proxy.bytes, { timeout: 60_000 }).toEqual(bytes);
  });

  it("stalls only the connections with a matching handshake, including new ones", async () => {
    proxy.stall("server-to-client", "x");
    const matching = new Caller(proxy.port);
    matching.socket.write("x");
    await eventually(() => atServer === "ax");
    client.socket.write("b");
    await eventually(() => client.received === "echo:aecho:b");
    await sleep(QUIET_MS);
    expect(matching.received).toBe("");

    proxy.heal();
    await eventually(() => matching.received === "echo:x");
  });

  it("sends a TCP reset only to the connections with a matching handshake", async () => {
    const matching = await connectSecond();

    proxy.resetAll("x");

    await eventually(() => matching.isClosed);
    expect(matching.error).toMatchObject({ code: "ECONNRESET" });
    client.socket.write("b");
    await eventually(() => client.received === "echo:aecho:b");
  });

  it("blackholes the open connections, and serves new ones", async () => {
    proxy.blackholeExisting();
    client.socket.write("b");

    await connectSecond();

    await eventually(() => proxy.faultCount === 1);
    expect([atServer, client.isClosed]).toEqual(["ax", false]);
  });

  it("blackholes only the newest connection", async () => {
    const newest = await connectSecond();

    proxy.blackholeNewest();
    newest.socket.write("y");
    client.socket.write("b");

    await eventually(() => client.received === "echo:aecho:b" && proxy.faultCount === 1);
    expect([atServer, newest.isClosed]).toEqual(["axb", false]);
  });

  it("delays each fragment by its own jitter", async () => {
    proxy.delay(0, 200);
    proxy.fragment(1);
    const sentAtMs = performance.now();

    client.socket.write("b".repeat(200));

    await eventually(() => atServer.length === 201);
    // The largest of 200 random delays.
    expect(performance.now() - sentAtMs).toBeGreaterThan(150);
  });

  it("keeps open connections when its target changes, and resets them at a redirect", async () => {
    proxy.targetPort = (await startGreeter("second")).port;
    const second = new Caller(proxy.port);
    client.socket.write("b");
    await eventually(() => second.received === "second" && client.received === "echo:aecho:b");

    proxy.redirect((await startGreeter("third")).port);

    const third = new Caller(proxy.port);
    await eventually(() => client.isClosed && second.isClosed && third.received === "third");
  });

  it("balances connections over several targets", async () => {
    const [even, odd] = [await startGreeter("even"), await startGreeter("odd")];
    const balancer = await deployment.startProxy({
      port: (index) => (index % 2 === 0 ? even : odd).port,
    });

    for (const greeting of ["even", "odd", "even"]) {
      const caller = new Caller(balancer.port);
      await eventually(() => caller.received === greeting);
    }
  });

  it("terminates TLS, and records the server name", async () => {
    const ca = deployment.certificateAuthority();
    const { cert, key } = ca.issue({ names: "DNS:proxy.test" });
    const secure = await deployment.startProxy(await startGreeter("hello"), { tls: { cert, key } });
    const options = { host: "127.0.0.1", servername: "proxy.test", ca: ca.cert };

    const caller = new Caller(secure.port, connectTls(secure.port, options));

    await eventually(() => caller.received === "hello");
    expect(secure.serverNames).toEqual(["proxy.test"]);
  });

  it("passes a reset on to the other side", async () => {
    serverSockets[0]?.resetAndDestroy();

    await eventually(() => client.isClosed);
  });

  it("resets the client if the target does not listen", async () => {
    await new Promise((resolve) => {
      server.close(resolve);
      proxy.resetAll();
    });

    client = new Caller(proxy.port);

    await eventually(() => client.isClosed);
  });
});
