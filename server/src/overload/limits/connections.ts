import type { ServerHttp2Session } from "node:http2";
import type { Socket } from "node:net";

/*
 * Counts connections and decides which to close when there are too many.
 *
 * Anyone who can reach the port can open idle connections. Rejecting the newest connection would
 * let them lock everyone else out. So at the limit, the authority instance closes an unclaimed
 * connection: the oldest one of the address that has the most. A peer that opens many thus loses
 * its own, rather than another client's new connection whose first call is still in transit.
 *
 * The first authenticated call on a connection claims it for its caller, and each caller has its
 * own limit. If no callers are configured, each address counts as a caller.
 */

export interface ConnectionLimits {
  readonly connectionsMax: number;
  /** The maximum number of connections per caller, or 0 for no limit. */
  readonly connectionsPerCallerMax: number;
}

/** One connection, from its accept to its close. */
interface Connection {
  /** The key that the connection is counted under: its address at first, then its caller. */
  owner: string;
  /** True once an authenticated call has arrived on the connection. */
  isClaimed: boolean;
  /** The underlying TCP socket, below TLS. */
  readonly socket: Socket;
  /** The HTTP/2 session, or undefined until it has started. */
  session: ServerHttp2Session | undefined;
  /** The connection's sequence number, in order of opening. */
  readonly sequence: number;
}

// Shared by all authority instances in the process. Each HTTP/2 session belongs to only one.
const connectionOf = new WeakMap<object, Connection>();

/** Destroys the socket of an HTTP/2 session, discarding any unsent data. */
export function destroyConnection(session: object): void {
  connectionOf.get(session)?.socket.destroy();
}

/** A connection's endpoints, by which an HTTP/2 session is matched to its TCP socket. */
type Endpoints = Pick<Socket, "localAddress" | "localPort" | "remoteAddress" | "remotePort">;

/** Tracks the connections of one authority instance. */
export class Connections {
  /** The number of connections closed, by the limit that they exceeded. */
  readonly closed = { connections_max: 0, connections_per_caller_max: 0 };
  readonly #limits: ConnectionLimits;
  readonly #byEndpoints = new Map<string, Connection>();
  /** The connections without an authenticated call, by address, oldest first. */
  readonly #unclaimed = new Map<string, Set<Connection>>();
  readonly #claimed = new Map<string, number>();
  #size = 0;
  #opened = 0;

  constructor(limits: ConnectionLimits) {
    this.#limits = limits;
  }

  get size(): number {
    return this.#size;
  }

  /** Starts counting a new connection, before its TLS handshake. */
  accept(socket: Socket): void {
    const endpoints = endpointKey(socket);
    const connection = newConnection(socket, this.#opened);
    this.#opened += 1;
    this.#size += 1;
    this.#byEndpoints.set(endpoints, connection);
    const fromAddress = this.#unclaimed.get(connection.owner) ?? new Set();
    this.#unclaimed.set(connection.owner, fromAddress.add(connection));
    socket.once("close", () => {
      this.#size -= 1;
      if (this.#byEndpoints.get(endpoints) === connection) this.#byEndpoints.delete(endpoints);
      if (connection.isClaimed) this.#unclaim(connection.owner);
      else this.#forgetUnclaimed(connection);
    });
  }

  /**
   * If the limit is exceeded, closes the oldest unclaimed connection of the address that has the
   * most. If all others are claimed, that is the new connection itself.
   */
  enforceLimit(): void {
    if (this.#size <= this.#limits.connectionsMax) return;
    const oldest = this.#evictionCandidate();
    if (oldest === undefined) return;
    this.#forgetUnclaimed(oldest);
    this.closed.connections_max += 1;
    oldest.socket.destroy();
  }

  /** Associates a new HTTP/2 session with its connection. */
  attachSession(session: ServerHttp2Session): void {
    const connection = this.#byEndpoints.get(endpointKey(session.socket));
    // A peer that has already disconnected has no address and cannot make calls.
    if (connection === undefined) return;
    connection.session = session;
    connectionOf.set(session, connection);
  }

  /** Returns the connection of an HTTP/2 session that was passed to `attachSession`. */
  of(session: object | undefined): Connection | undefined {
    return session && connectionOf.get(session);
  }

  /**
   * Attributes a connection to an authenticated caller, or to its address if `caller` is undefined.
   * If the caller is at its limit, this closes the connection gracefully and returns false.
   */
  claim(session: object, caller: string | undefined): boolean {
    const connection = connectionOf.get(session);
    if (connection === undefined || connection.isClaimed) return true;
    const { connectionsPerCallerMax } = this.#limits;
    const owner = caller ?? connection.owner;
    const claimed = this.#claimed.get(owner) ?? 0;
    if (connectionsPerCallerMax > 0 && claimed >= connectionsPerCallerMax) {
      this.closed.connections_per_caller_max += 1;
      connection.session?.close();
      return false;
    }
    this.#claimed.set(owner, claimed + 1);
    this.#forgetUnclaimed(connection);
    connection.owner = owner;
    connection.isClaimed = true;
    return true;
  }

  #evictionCandidate(): Connection | undefined {
    let largestCount = 0;
    let oldest: Connection | undefined;
    for (const fromAddress of this.#unclaimed.values()) {
      const [first] = fromAddress;
      if (first === undefined || fromAddress.size < largestCount) continue;
      const isOlder = oldest === undefined || first.sequence < oldest.sequence;
      if (fromAddress.size > largestCount || isOlder) oldest = first;
      largestCount = fromAddress.size;
    }
    return oldest;
  }

  /** Must be called before `connection.owner` changes from the address to the caller. */
  #forgetUnclaimed(connection: Connection): void {
    const fromAddress = this.#unclaimed.get(connection.owner);
    fromAddress?.delete(connection);
    if (fromAddress?.size === 0) this.#unclaimed.delete(connection.owner);
  }

  #unclaim(owner: string): void {
    const left = (this.#claimed.get(owner) ?? 1) - 1;
    if (left === 0) this.#claimed.delete(owner);
    else this.#claimed.set(owner, left);
  }
}

function newConnection(socket: Socket, sequence: number): Connection {
  const owner = `address ${socket.remoteAddress ?? "unknown"}`;
  return { owner, isClaimed: false, socket, session: undefined, sequence };
}

function endpointKey({ localAddress, localPort, remoteAddress, remotePort }: Endpoints): string {
  return `${localAddress}:${localPort} ${remoteAddress}:${remotePort}`;
}
