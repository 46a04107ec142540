import { connect, type Socket } from "node:net";
import { TLSSocket } from "node:tls";

import { systemClock, type Timer } from "#server/base/clock.ts";

import { SEED } from "../random/seed.ts";
import { seededRandom } from "../random/seeded-random.ts";

const random = seededRandom(SEED);

/** A direction stops reading its source while more than this many bytes are queued. */
const QUEUED_BYTES_MAX = 16 * 1024 * 1024;
const HANDSHAKE_BYTES_MAX = 1024;

export type Direction = "client-to-server" | "server-to-client";

/** The faults that a proxy currently injects into its connections. */
export interface Faults {
  mode: "open" | "cut" | "blackhole";
  delayMs: number;
  jitterMs: number;
  fragmentBytes: number;
  resetAfterBytes: number;
  /** Each stall affects the connections whose handshake contains `handshake`. */
  readonly stalls: { readonly direction: Direction | "both"; readonly handshake: string }[];
}

/** The state that a proxy shares with its connections. */
export interface ProxyState {
  faults: Faults;
  faultCount: number;
  readonly bytes: Record<Direction, number>;
}

/** The outputs of a transform. */
interface Link {
  readonly toServer: (bytes: Buffer) => void;
  readonly toClient: (bytes: Buffer) => void;
  /** Replaces the server's socket with a connection to the proxy's current target. */
  readonly reconnect: () => void;
}

/** Processes the bytes of one connection before the proxy's faults apply to them. */
export type Transform = (link: Link) => {
  fromClient(bytes: Buffer): void;
  fromServer(bytes: Buffer): void;
  /** Handles a change of the target. Without this method, the connection is reset. */
  redirect?(): void;
};

function passThrough({ toServer, toClient }: Link): ReturnType<Transform> {
  return { fromClient: toServer, fromServer: toClient };
}

interface ConnectionOptions {
  readonly state: ProxyState;
  readonly target: () => { readonly host: string; readonly port: number };
  readonly transform: Transform | undefined;
  /** Called when both sockets have closed. */
  readonly onClosed: () => void;
}

/** One connection through the proxy: a socket at each end, and a queue in each direction. */
export class ProxiedConnection {
  readonly client: Socket;
  server: Socket | undefined;
  /** A blackholed connection drops everything, and never recovers. */
  isBlackholed: boolean;
  /** The bytes delivered to the client since `resetAfterBytes` was set. */
  replyBytes = 0;
  /** The first bytes that the client sent. */
  handshake = "";
  readonly #options: ConnectionOptions;
  readonly #requests: DeliveryQueue;
  readonly #replies: DeliveryQueue;
  readonly #transform: ReturnType<Transform>;
  #isReset = false;

  constructor(client: Socket, options: ConnectionOptions) {
    const { state, transform = passThrough } = options;
    this.client = client;
    this.#options = options;
    this.isBlackholed = state.faults.mode === "blackhole";
    this.#requests = new DeliveryQueue(this, "client-to-server", state);
    this.#replies = new DeliveryQueue(this, "server-to-client", state);
    this.#transform = transform({
      toServer: this.#requests.write.bind(this.#requests),
      toClient: this.#replies.write.bind(this.#replies),
      reconnect: this.#connect.bind(this),
    });
    this.#watch(client, this.#requests, (bytes) => {
      this.handshake += bytes.toString("latin1", 0, HANDSHAKE_BYTES_MAX - this.handshake.length);
      this.#transform.fromClient(bytes);
    });
    if (!this.isBlackholed) this.#connect();
  }

  flush(): void {
    this.#requests.flush();
    this.#replies.flush();
  }

  redirect(): void {
    if (this.#transform.redirect === undefined) this.reset();
    else this.#transform.redirect();
  }

  reset(): void {
    this.#isReset = true;
    this.#requests.discard();
    this.#replies.discard();
    resetSocket(this.client);
    resetSocket(this.server);
  }

  #connect(): void {
    this.server?.removeAllListeners("close").destroy();
    this.server = connect({ ...this.#options.target(), allowHalfOpen: true, noDelay: true });
    this.#watch(this.server, this.#replies, (bytes) => {
      this.#transform.fromServer(bytes);
    });
  }

  #watch(socket: Socket, queue: DeliveryQueue, onData: (bytes: Buffer) => void): void {
    socket.on("data", onData);
    socket.on("drain", this.flush.bind(this));
    socket.on("end", () => {
      queue.push("end");
    });
    // A close event follows every error.
    socket.on("error", () => undefined);
    socket.on("close", (hadError) => {
      if (!this.#isReset && (hadError || !socket.readableEnded)) queue.push("reset");
      if (this.client.closed && this.server?.closed !== false) this.#options.onClosed();
    });
  }
}

export function resetSocket(socket: Socket | undefined): void {
  if (socket === undefined) return;
  // Node cannot send a TCP reset through a TLS socket. During a shutdown, a reset fails with EINVAL
  // and leaks the handle, and the process then never exits.
  const isShuttingDown = socket.writableEnded && !socket.writableFinished;
  if (socket instanceof TLSSocket || isShuttingDown) socket.destroy();
  else socket.resetAndDestroy();
}

type Segment = Buffer | "end" | "reset";

/** One direction of a connection. An end or a reset waits behind the bytes that preceded it. */
class DeliveryQueue {
  readonly #connection: ProxiedConnection;
  readonly #direction: Direction;
  readonly #state: ProxyState;
  readonly #queue: { readonly segment: Segment; readonly dueAtMs: number }[] = [];
  #queuedBytes = 0;
  #timer: Timer | undefined;

  constructor(connection: ProxiedConnection, direction: Direction, state: ProxyState) {
    this.#connection = connection;
    this.#direction = direction;
    this.#state = state;
  }

  write(bytes: Buffer): void {
    const { fragmentBytes, delayMs, jitterMs } = this.#state.faults;
    if (bytes.length > fragmentBytes || delayMs + jitterMs > 0) this.#state.faultCount += 1;
    for (let from = 0; from < bytes.length; from += fragmentBytes) {
      this.push(bytes.subarray(from, from + fragmentBytes));
    }
  }

  push(segment: Segment): void {
    const { isBlackholed } = this.#connection;
    if (isBlackholed || this.#isStalled) this.#state.faultCount += 1;
    if (isBlackholed) return;
    const { delayMs, jitterMs } = this.#state.faults;
    const dueAtMs = systemClock.monotonicMs() + delayMs + jitterMs * random();
    this.#queue.push({ segment, dueAtMs });
    if (typeof segment !== "string") this.#queuedBytes += segment.length;
    if (this.#queuedBytes > QUEUED_BYTES_MAX) this.#sockets.source?.pause();
    this.flush();
  }

  flush(): void {
    this.#timer?.cancel();
    for (let next = this.#queue[0]; next !== undefined; next = this.#queue[0]) {
      if (this.#isStalled || this.#sockets.sink?.writableNeedDrain === true) return;
      const waitMs = next.dueAtMs - systemClock.monotonicMs();
      if (waitMs > 0) {
        this.#timer = systemClock.setTimer(waitMs, this.flush.bind(this));
        return;
      }
      this.#queue.shift();
      this.#deliver(next.segment);
    }
  }

  discard(): void {
    this.#timer?.cancel();
    this.#queue.length = 0;
  }

  get #sockets(): Readonly<Record<"source" | "sink", Socket | undefined>> {
    const { client, server } = this.#connection;
    return this.#direction === "client-to-server"
      ? { source: client, sink: server }
      : { source: server, sink: client };
  }

  get #isStalled(): boolean {
    return this.#state.faults.stalls.some(
      ({ direction, handshake }) =>
        (direction === "both" || direction === this.#direction) &&
        this.#connection.handshake.includes(handshake),
    );
  }

  #deliver(segment: Segment): void {
    if (segment === "end") this.#sockets.sink?.end();
    else if (segment === "reset") resetSocket(this.#sockets.sink);
    else this.#deliverBytes(segment);
  }

  #deliverBytes(bytes: Buffer): void {
    const { source, sink } = this.#sockets;
    this.#queuedBytes -= bytes.length;
    if (this.#queuedBytes <= QUEUED_BYTES_MAX) source?.resume();
    if (sink?.writable !== true) return;
    this.#state.bytes[this.#direction] += bytes.length;
    sink.write(bytes);
    if (this.#direction === "client-to-server") return;
    this.#connection.replyBytes += bytes.length;
    if (this.#connection.replyBytes <= this.#state.faults.resetAfterBytes) return;
    this.#state.faultCount += 1;
    this.#connection.reset();
  }
}
