// A TCP proxy on loopback that breaks the network on demand, in the ways that networks break.
//
//   cut        everything is reset, and so is every new connection
//   stall      sockets stay open; bytes of one direction (or both) wait, and arrive on heal()
//   blackhole  sockets stay open; nothing passes, not even their end, and what was sent is lost
//   abandon    the same for the connections there are; new ones are served
//   delay      every byte arrives late, and some later than others
//   crumble    every byte arrives, a few at a time
//   resetMidway a connection is reset in the middle of what comes from the server
//
// A stall is a slow path: after it a connection goes on without a gap. A blackhole is a dead
// one: after it the peers no longer agree, so heal() resets every connection it touched. Most real
// networks tell nobody: healSilently() leaves those connections as dead as they are.

import { createServer, type AddressInfo, type Server } from "node:net";

import { CutConnection, type Direction, type Target, type Weather } from "./proxied-connection.js";

/** The target of a proxy. */
interface CutProxyOptions {
  readonly targetPort: number;
  /** @default "127.0.0.1" */
  readonly targetHost?: string;
}

/** Starts a proxy on a free port of loopback. */
export async function startTcpProxy(options: CutProxyOptions): Promise<TcpProxy> {
  const proxy = new TcpProxy(options);
  await proxy.listen();
  return proxy;
}

/** A running proxy. */
export class TcpProxy {
  readonly #target: Target;
  readonly #server: Server;
  readonly #connections = new Set<CutConnection>();
  #acceptedCount = 0;
  readonly #weather: Weather = {
    mode: "open",
    delayMs: 0,
    jitterMs: 0,
    crumbBytes: Infinity,
    resetAfterBytes: Infinity,
    stalled: new Set(),
    bytes: { "client-to-server": 0, "server-to-client": 0 },
    hindered: 0,
  };

  constructor({ targetPort, targetHost = "127.0.0.1" }: CutProxyOptions) {
    this.#target = { port: targetPort, host: targetHost };
    this.#server = createServer({ allowHalfOpen: true, noDelay: true }, (client) => {
      this.#acceptedCount += 1;
      if (this.#weather.mode === "cut") {
        this.#weather.hindered += 1;
        client.resetAndDestroy();
        return;
      }
      const connection = new CutConnection(client, this.#target, this.#weather);
      this.#connections.add(connection);
      connection.onClosed(() => this.#connections.delete(connection));
    });
  }

  /** Called once, by `startTcpProxy`. */
  async listen(): Promise<void> {
    await new Promise<void>((resolve, reject) => {
      this.#server.once("error", reject);
      this.#server.listen(0, "127.0.0.1", resolve);
    });
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  /** Host and port, as a gRPC target takes them. */
  get address(): string {
    return `127.0.0.1:${this.port}`;
  }

  /** Connections that are open on the client's side now. */
  get connectionCount(): number {
    return [...this.#connections].filter((connection) => connection.clientIsOpen).length;
  }

  /** Connections ever made, also those that a cut reset at once. */
  get acceptedCount(): number {
    return this.#acceptedCount;
  }

  /** Bytes delivered so far, each way. Held and lost bytes are not among them. */
  get bytes(): Readonly<Record<Direction, number>> {
    return { ...this.#weather.bytes };
  }

  /** The times that a fault of this proxy hindered something: bytes, or a connection. */
  get faultCount(): number {
    return this.#weather.hindered;
  }

  /** Resets every connection, and every new one as soon as it is made. */
  cut(): void {
    this.#weather.mode = "cut";
    this.#weather.hindered += this.#connections.size;
    this.resetAll();
  }

  /** Holds the bytes of one direction, or both, of present and new connections. */
  stall(direction: Direction | "both"): void {
    const directions: Direction[] =
      direction === "both" ? ["client-to-server", "server-to-client"] : [direction];
    for (const each of directions) this.#weather.stalled.add(each);
  }

  /** Loses everything, of present and new connections, without a sign to either peer. */
  blackhole(): void {
    this.#weather.mode = "blackhole";
    for (const connection of this.#connections) connection.lost = true;
  }

  /** Loses everything of present connections, as if their peer had gone without a word. */
  blackholeExisting(): void {
    for (const connection of this.#connections) connection.lost = true;
  }

  /** The same for the newest connection alone. */
  blackholeNewest(): void {
    const newest = [...this.#connections].at(-1);
    if (newest !== undefined) newest.lost = true;
  }

  /** Delivers what arrives from now on `ms` late, or up to `jitterMs` more. The order stays. */
  delay(ms: number, jitterMs = 0): void {
    this.#weather.delayMs = ms;
    this.#weather.jitterMs = jitterMs;
  }

  /** Delivers at most so many bytes at once. */
  fragment(bytes: number): void {
    this.#weather.crumbBytes = bytes;
  }

  /** Resets each connection once it has brought so many more bytes from the server. */
  resetAfterBytes(bytes: number): void {
    this.#weather.resetAfterBytes = bytes;
    for (const connection of this.#connections) connection.broughtBytes = 0;
  }

  /** Leads to another port of the target from now on, and resets what led to the one before. */
  redirect(port: number): void {
    this.#target.port = port;
    this.resetAll();
  }

  /** Ends every fault. Held bytes go out; connections that lost bytes are reset. */
  heal(): void {
    this.healWithoutReset();
    for (const connection of this.#connections) if (connection.lost) connection.reset();
  }

  /** Ends every fault. Held bytes go out; connections that lost bytes stay, and stay dead. */
  healWithoutReset(): void {
    this.#weather.mode = "open";
    this.#weather.delayMs = 0;
    this.#weather.jitterMs = 0;
    this.#weather.crumbBytes = Infinity;
    this.#weather.resetAfterBytes = Infinity;
    this.#weather.stalled.clear();
    for (const connection of this.#connections) if (!connection.lost) connection.flush();
  }

  /** Resets every present connection; new ones are served. */
  resetAll(): void {
    for (const connection of this.#connections) connection.reset();
  }

  /** Stops listening and resets what is open. */
  async close(): Promise<void> {
    this.resetAll();
    await new Promise((resolve) => this.#server.close(resolve));
  }
}
