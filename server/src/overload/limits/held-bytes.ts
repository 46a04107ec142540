import { Node, Yallist } from "yallist";

import type { Clock, Timer } from "../../base/clock.js";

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
export interface HeldFor {
  /** The connection, compared by object identity. */
  readonly connection: object;
  /** The key under which the connection's caller is counted. */
  readonly caller: string;
}

/** A request or response that occupies memory until the peer has sent or read it. */
export interface Holding {
  bytes: number;
  /** The time at which the wait for the peer began or was last restarted. */
  sinceMs: number;
  /** False once it was released or dropped. */
  isHeld: boolean;
  readonly scopes: readonly Scope[];
  /** The holding's node in each scope's list. */
  places: readonly Node<Holding>[];
  readonly heldFor: HeldFor;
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
  readonly holdings: Yallist<Holding>;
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

  /** The bytes that are held now. */
  get bytes(): number {
    return this.#all.bytes;
  }

  /** Counts bytes until they are released or dropped. `drop` may be called before this returns. */
  hold(heldFor: HeldFor, bytes: number, drop: () => void): Holding {
    const scopes = this.#scopesOf(heldFor);
    const sinceMs = this.#clock.monotonicMs();
    const holding: Holding = { bytes: 0, sinceMs, isHeld: true, scopes, heldFor, drop, places: [] };
    beginWait(holding);
    this.grow(holding, bytes);
    this.#arm();
    return holding;
  }

  /** Adds newly received bytes to an incomplete request. */
  grow(holding: Holding, bytes: number): void {
    if (!holding.isHeld) return;
    holding.bytes += bytes;
    for (const scope of holding.scopes) scope.bytes += bytes;
    for (const scope of holding.scopes) this.#enforce(scope);
  }

  /** Marks a request as complete and subtracts `less` bytes. It still counts but is not dropped. */
  keep(holding: Holding, less: number): void {
    if (!holding.isHeld) return;
    holding.bytes -= less;
    for (const scope of holding.scopes) scope.bytes -= less;
    endWait(holding);
  }

  /** Subtracts response bytes that the client has read, and restarts the timeout. */
  taken(holding: Holding, bytes: number): void {
    if (!holding.isHeld) return;
    holding.bytes -= bytes;
    holding.sinceMs = this.#clock.monotonicMs();
    for (const scope of holding.scopes) scope.bytes -= bytes;
    endWait(holding);
    beginWait(holding);
  }

  /** Stops counting a transfer. It is idempotent. */
  release(holding: Holding, { connection, caller }: HeldFor): void {
    if (!holding.isHeld) return;
    holding.isHeld = false;
    endWait(holding);
    for (const scope of holding.scopes) scope.bytes -= holding.bytes;
    if (isEmpty(this.#connections.get(connection))) this.#connections.delete(connection);
    if (isEmpty(this.#callers.get(caller))) this.#callers.delete(caller);
  }

  /** Cancels the timeout timer. */
  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #scopesOf({ connection, caller }: HeldFor): readonly Scope[] {
    const { heldBytesPerConnectionMax, heldBytesPerCallerMax } = this.#limits;
    let ofConnection = this.#connections.get(connection);
    if (ofConnection === undefined) {
      ofConnection = newScope("held_bytes_per_connection_max", heldBytesPerConnectionMax);
      this.#connections.set(connection, ofConnection);
    }
    let ofCaller = this.#callers.get(caller);
    if (ofCaller === undefined) {
      ofCaller = newScope("held_bytes_per_caller_max", heldBytesPerCallerMax);
      this.#callers.set(caller, ofCaller);
    }
    return [ofConnection, ofCaller, this.#all];
  }

  #drop(holding: Holding): void {
    this.release(holding, holding.heldFor);
    holding.drop();
  }

  #enforce(scope: Scope): void {
    while (scope.bytes > scope.bytesMax) {
      const [longest] = scope.holdings;
      if (longest === undefined) return;
      this.dropped[scope.limit] += 1;
      this.#drop(longest);
    }
  }

  /** Arms a single timer for the transfer that has waited longest. */
  #arm(): void {
    if (this.#timer !== undefined) return;
    const [longest] = this.#all.holdings;
    if (longest === undefined) return;
    const leftMs = longest.sinceMs + this.#limits.transferWaitMaxMs - this.#clock.monotonicMs();
    this.#timer = this.#clock.setTimer(leftMs, () => {
      this.#timer = undefined;
      this.#dropOld();
      this.#arm();
    });
  }

  #dropOld(): void {
    const latestMs = this.#clock.monotonicMs() - this.#limits.transferWaitMaxMs;
    for (;;) {
      const [holding] = this.#all.holdings;
      if (holding === undefined || holding.sinceMs > latestMs) return;
      this.dropped.transfer_wait_max += 1;
      this.#drop(holding);
    }
  }
}

/** Appends a holding to the wait list of each of its scopes. */
function beginWait(holding: Holding): void {
  holding.places = holding.scopes.map(({ holdings }) => {
    const place = new Node(holding);
    holdings.pushNode(place);
    return place;
  });
}

function endWait({ places }: Holding): void {
  for (const place of places) place.list?.removeNode(place);
}

function newScope(limit: HeldBytesLimit, bytesMax: number): Scope {
  return { limit, bytesMax, bytes: 0, holdings: new Yallist() };
}

function isEmpty(scope: Scope | undefined): boolean {
  return scope?.holdings.length === 0 && scope.bytes === 0;
}
