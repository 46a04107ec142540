import { Node, Yallist } from "yallist";

import type { Clock, Timer } from "../../base/clock.ts";

/*
 * Limits the memory held by requests that are incomplete or being processed, and by responses that
 * the client has not read yet.
 *
 * HTTP/2 lets a peer prolong both: it need never finish a request or open its flow-control window
 * for a response. So each transfer has a timeout, and the bytes per connection, per caller and per
 * authority instance are limited. Above a limit, the transfer that has waited longest is dropped
 * first. A client that reads holds its responses for milliseconds and loses none, whereas a stalled
 * client loses its own. A request that is being processed counts towards the limits but is never
 * dropped, because it is not waiting for the peer.
 */

/** The limits on requests and responses in transit. */
export interface HeldBytesLimits {
  /** How long a request may take to arrive, and a response may wait to be read, in ms. */
  readonly transferWaitMaxMs: number;
  readonly heldBytesPerConnectionMax: number;
  readonly heldBytesPerCallerMax: number;
  readonly heldBytesMax: number;
}

/** The names of the limits in the configuration file. */
type HeldBytesLimit =
  | "transfer_wait_max"
  | "held_bytes_per_connection_max"
  | "held_bytes_per_caller_max"
  | "held_bytes_max";

/** The connection and the caller that bytes are held for. */
export interface TransferOwner {
  /** The connection, compared by object identity. */
  readonly connection: object;
  /** The key under which the connection's caller is counted. */
  readonly caller: string;
}

/** A request or response that occupies memory until the peer has sent or read it. */
export interface Reservation {
  bytes: number;
  /** The time at which the wait for the peer began or was last restarted. */
  sinceMs: number;
  /** False once it was released or dropped. */
  isHeld: boolean;
  readonly scopes: readonly Scope[];
  /** The holding's node in each scope's list. */
  nodes: readonly Node<Reservation>[];
  readonly owner: TransferOwner;
  /** Aborts the call to free its memory. */
  readonly drop: () => void;
}

/** One byte limit and the transfers that count towards it. */
interface Scope {
  readonly limit: HeldBytesLimit;
  readonly bytesMax: number;
  bytes: number;
  /**
   * The transfers that wait for their peers, longest wait first. This is a linked list because a
   * Set makes far more per-call objects survive a young-generation garbage collection
   * (docs/internals/decisions.md).
   */
  readonly waiting: Yallist<Reservation>;
}

/** Counts the bytes in transit, and drops transfers that exceed a size limit or the timeout. */
export class HeldBytes {
  /** The number of transfers dropped, by the limit that they exceeded. */
  readonly dropped: Record<HeldBytesLimit, number> = {
    transfer_wait_max: 0,
    held_bytes_per_connection_max: 0,
    held_bytes_per_caller_max: 0,
    held_bytes_max: 0,
  };
  readonly #limits: HeldBytesLimits;
  readonly #clock: Clock;
  readonly #all: Scope;
  readonly #connections = new Map<object, Scope>();
  readonly #callers = new Map<string, Scope>();
  #timer: Timer | undefined;

  constructor(limits: HeldBytesLimits, clock: Clock) {
    this.#limits = limits;
    this.#clock = clock;
    this.#all = newScope("held_bytes_max", limits.heldBytesMax);
  }

  get bytes(): number {
    return this.#all.bytes;
  }

  /** Counts bytes until they are released or dropped. `drop` may be called before this returns. */
  hold(owner: TransferOwner, bytes: number, drop: () => void): Reservation {
    const scopes = this.#scopesOf(owner);
    const sinceMs = this.#clock.monotonicMs();
    const reservation: Reservation = {
      bytes: 0,
      sinceMs,
      isHeld: true,
      scopes,
      owner,
      drop,
      nodes: [],
    };
    beginWait(reservation);
    this.grow(reservation, bytes);
    this.#armTimer();
    return reservation;
  }

  /** Adds newly received bytes to an incomplete request. */
  grow(reservation: Reservation, bytes: number): void {
    if (!reservation.isHeld) return;
    reservation.bytes += bytes;
    for (const scope of reservation.scopes) scope.bytes += bytes;
    for (const scope of reservation.scopes) this.#enforce(scope);
  }

  /** Marks a request as complete and subtracts `overheadBytes` bytes. It still counts but is not dropped. */
  markComplete(reservation: Reservation, overheadBytes: number): void {
    if (!reservation.isHeld) return;
    reservation.bytes -= overheadBytes;
    for (const scope of reservation.scopes) scope.bytes -= overheadBytes;
    endWait(reservation);
  }

  /** Subtracts response bytes that the client has read, and restarts the timeout. */
  markSent(reservation: Reservation, bytes: number): void {
    if (!reservation.isHeld) return;
    reservation.bytes -= bytes;
    reservation.sinceMs = this.#clock.monotonicMs();
    for (const scope of reservation.scopes) scope.bytes -= bytes;
    endWait(reservation);
    beginWait(reservation);
  }

  /** Stops counting a transfer. It is idempotent. */
  release(reservation: Reservation, { connection, caller }: TransferOwner): void {
    if (!reservation.isHeld) return;
    reservation.isHeld = false;
    endWait(reservation);
    for (const scope of reservation.scopes) scope.bytes -= reservation.bytes;
    if (isEmpty(this.#connections.get(connection))) this.#connections.delete(connection);
    if (isEmpty(this.#callers.get(caller))) this.#callers.delete(caller);
  }

  /** Cancels the timeout timer. */
  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #scopesOf({ connection, caller }: TransferOwner): readonly Scope[] {
    const { heldBytesPerConnectionMax, heldBytesPerCallerMax } = this.#limits;
    let connectionScope = this.#connections.get(connection);
    if (connectionScope === undefined) {
      connectionScope = newScope("held_bytes_per_connection_max", heldBytesPerConnectionMax);
      this.#connections.set(connection, connectionScope);
    }
    let callerScope = this.#callers.get(caller);
    if (callerScope === undefined) {
      callerScope = newScope("held_bytes_per_caller_max", heldBytesPerCallerMax);
      this.#callers.set(caller, callerScope);
    }
    return [connectionScope, callerScope, this.#all];
  }

  #drop(reservation: Reservation): void {
    this.release(reservation, reservation.owner);
    reservation.drop();
  }

  #enforce(scope: Scope): void {
    while (scope.bytes > scope.bytesMax) {
      const [longest] = scope.waiting;
      if (longest === undefined) return;
      this.dropped[scope.limit] += 1;
      this.#drop(longest);
    }
  }

  /** Arms a single timer for the transfer that has waited longest. */
  #armTimer(): void {
    if (this.#timer !== undefined) return;
    const [longest] = this.#all.waiting;
    if (longest === undefined) return;
    const leftMs = longest.sinceMs + this.#limits.transferWaitMaxMs - this.#clock.monotonicMs();
    this.#timer = this.#clock.setTimer(leftMs, () => {
      this.#timer = undefined;
      this.#dropExpired();
      this.#armTimer();
    });
  }

  #dropExpired(): void {
    const cutoffMs = this.#clock.monotonicMs() - this.#limits.transferWaitMaxMs;
    for (;;) {
      const [reservation] = this.#all.waiting;
      if (reservation === undefined || reservation.sinceMs > cutoffMs) return;
      this.dropped.transfer_wait_max += 1;
      this.#drop(reservation);
    }
  }
}

/** Appends a holding to the wait list of each of its scopes. */
function beginWait(reservation: Reservation): void {
  reservation.nodes = reservation.scopes.map(({ waiting }) => {
    const node = new Node(reservation);
    waiting.pushNode(node);
    return node;
  });
}

function endWait({ nodes }: Reservation): void {
  for (const node of nodes) node.list?.removeNode(node);
}

function newScope(limit: HeldBytesLimit, bytesMax: number): Scope {
  return { limit, bytesMax, bytes: 0, waiting: new Yallist() };
}

function isEmpty(scope: Scope | undefined): boolean {
  return scope?.waiting.length === 0 && scope.bytes === 0;
}
