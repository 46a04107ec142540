import { once } from "node:events";
import { createServer, type Server, type Socket } from "node:net";
import { createServer as createTlsServer, TLSSocket, type TlsOptions } from "node:tls";

import { listeningPort } from "../process/free-port.ts";
import {
  type Direction,
  type Faults,
  ProxiedConnection,
  type ProxyState,
  resetSocket,
  type Transform,
} from "./proxied-connection.ts";

export interface TcpProxyOptions {
  /**
   * A function makes the proxy a load balancer without health checks. It returns the port for a
   * new connection, given the number of earlier connections.
   */
  readonly targetPort: number | ((index: number) => number);
  /** @default "127.0.0.1" */
  readonly targetHost?: string;
  /** Rewrites the bytes of each connection. `resp.ts` has transforms for the Redis protocol. */
  readonly transform?: Transform;
  /** Terminates TLS with this certificate, and forwards plaintext. */
  readonly tls?: TlsOptions;
}

/** Starts a proxy on a free loopback port. */
export async function startTcpProxy(options: TcpProxyOptions): Promise<TcpProxy> {
  const proxy = new TcpProxy(options);
  await proxy.listen();
  return proxy;
}

function noFaults(): Faults {
  const limits = { fragmentBytes: Infinity, resetAfterBytes: Infinity };
  return { mode: "open", delayMs: 0, jitterMs: 0, ...limits, stalls: [] };
}

/** A TCP proxy that injects network faults. Each fault lasts until `heal()`. */
export class TcpProxy {
  /** The target of new connections. Unlike `redirect`, setting it leaves open connections alone. */
  targetPort: TcpProxyOptions["targetPort"];
  /** The SNI of each TLS connection so far, or false if it had none. */
  readonly serverNames: TLSSocket["servername"][] = [];
  readonly #options: TcpProxyOptions;
  readonly #server: Server;
  readonly #connections = new Set<ProxiedConnection>();
  readonly #state: ProxyState = {
    faults: noFaults(),
    faultCount: 0,
    bytes: { "client-to-server": 0, "server-to-client": 0 },
  };
  /** Includes the sockets that are still in their TLS handshake. */
  readonly #sockets = new Set<Socket>();
  #acceptedCount = 0;
  #port = 0;

  constructor(options: TcpProxyOptions) {
    this.#options = options;
    this.targetPort = options.targetPort;
    const settings = { allowHalfOpen: true, noDelay: true, ...options.tls };
    const accept = this.#accept.bind(this);
    this.#server = options.tls ? createTlsServer(settings, accept) : createServer(settings, accept);
    this.#server.on("connection", (socket: Socket) => {
      this.#sockets.add(socket.once("close", () => this.#sockets.delete(socket)));
    });
  }

  /** Called once, by `startTcpProxy`. */
  async listen(): Promise<void> {
    await once(this.#server.listen(0, "127.0.0.1"), "listening");
    this.#port = listeningPort(this.#server.address());
  }

  get port(): number {
    return this.#port;
  }

  /** The `host:port`, for use as a gRPC target. */
  get address(): string {
    return `127.0.0.1:${this.port}`;
  }

  /** The URL of a Redis behind the proxy. */
  get redisUrl(): string {
    return `redis://${this.address}`;
  }

  /** The number of connections whose client side is open. */
  get connectionCount(): number {
    return [...this.#connections].filter(({ client }) => !client.destroyed).length;
  }

  /** The number of connections so far, including those that `cut` reset at once. */
  get acceptedCount(): number {
    return this.#acceptedCount;
  }

  /** The bytes delivered so far in each direction, without stalled and dropped bytes. */
  get bytes(): Readonly<Record<Direction, number>> {
    return { ...this.#state.bytes };
  }

  /** The number of times that a fault has affected a write or a connection. */
  get faultCount(): number {
    return this.#state.faultCount;
  }

  /** Resets every open connection, and every new one as soon as it is accepted. */
  cut(): void {
    this.#state.faults.mode = "cut";
    this.#state.faultCount += this.#connections.size;
    this.resetAll();
  }

  /**
   * Queues the bytes of open and new connections, and delivers them without loss after `heal()`.
   * `handshake` selects the connections whose client sent that string in its first kilobyte.
   */
  stall(direction: Direction | "both", handshake = ""): void {
    this.#state.faults.stalls.push({ direction, handshake });
  }

  /** Drops everything on open and new connections, even a close, without notifying either peer. */
  blackhole(): void {
    this.#state.faults.mode = "blackhole";
    this.blackholeExisting();
  }

  /** Blackholes the open connections, as if their peer had vanished, and serves new ones. */
  blackholeExisting(): void {
    for (const connection of this.#connections) connection.isBlackholed = true;
  }

  /** Blackholes only the newest connection. */
  blackholeNewest(): void {
    const newest = [...this.#connections].at(-1);
    if (newest !== undefined) newest.isBlackholed = true;
  }

  /** Delays every write by `ms` plus up to `jitterMs`, without reordering. */
  delay(ms: number, jitterMs = 0): void {
    this.#state.faults.delayMs = ms;
    this.#state.faults.jitterMs = jitterMs;
  }

  /** Splits every write into writes of at most `bytes`. */
  fragment(bytes: number): void {
    this.#state.faults.fragmentBytes = bytes;
  }

  /** Resets each connection once its client has received more than `bytes` further bytes. */
  resetAfterBytes(bytes: number): void {
    this.#state.faults.resetAfterBytes = bytes;
    for (const connection of this.#connections) connection.replyBytes = 0;
  }

  /** Changes the target port, and resets the open connections unless the transform moves them. */
  redirect(port: number): void {
    this.targetPort = port;
    for (const connection of this.#connections) connection.redirect();
  }

  /** Ends every fault, and resets the blackholed connections, whose peers are out of sync. */
  heal(): void {
    this.healWithoutReset();
    for (const connection of this.#connections) if (connection.isBlackholed) connection.reset();
  }

  /** Ends every fault, but leaves the blackholed connections dead, as most real networks do. */
  healWithoutReset(): void {
    this.#state.faults = noFaults();
    for (const connection of this.#connections) if (!connection.isBlackholed) connection.flush();
  }

  /** Resets the open connections, and serves new ones. `handshake` selects some, as in `stall`. */
  resetAll(handshake = ""): void {
    for (const each of this.#connections) if (each.handshake.includes(handshake)) each.reset();
  }

  /** Stops listening, and resets the open connections. */
  async close(): Promise<void> {
    this.resetAll();
    if (this.#options.tls) for (const socket of this.#sockets) socket.destroy();
    await new Promise((resolve) => this.#server.close(resolve));
  }

  #accept(client: Socket): void {
    const index = this.#acceptedCount;
    this.#acceptedCount += 1;
    if (client instanceof TLSSocket) this.serverNames.push(client.servername);
    if (this.#state.faults.mode === "cut") {
      this.#state.faultCount += 1;
      resetSocket(client);
      return;
    }
    const { targetHost: host = "127.0.0.1", transform } = this.#options;
    const connection: ProxiedConnection = new ProxiedConnection(client, {
      state: this.#state,
      transform,
      target: () => {
        const { targetPort } = this;
        return { host, port: typeof targetPort === "number" ? targetPort : targetPort(index) };
      },
      onClosed: () => this.#connections.delete(connection),
    });
    this.#connections.add(connection);
  }
}
