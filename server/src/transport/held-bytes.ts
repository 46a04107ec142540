import { Node, Yallist } from "yallist";

import type { Clock, Timer } from "../base/clock.js";

/*
 * Bounds the memory of requests and replies: requests that are not whole yet or are worked on,
 * and replies that their readers have not taken.
 *
 * A peer decides how long either lasts, and HTTP/2 lets it: it need never end a request, and
 * never make room for a reply. So each is held for a time at most, and the bytes of one
 * connection, of one caller and of the replica have a bound. Above it the one that has waited
 * longest goes first: whoever reads has its replies for milliseconds and loses none, whoever
 * does not read loses its own. A request that is worked on waits for nobody but this replica:
 * it counts, and those that are still to come go.
 */

/** The bounds of what is on its way. */
export interface HeldBytesLimits {
  /** The time that a request may take, and that a reply may wait for its reader, in ms. */
  readonly transferWaitMaxMs: number;
  readonly heldBytesPerConnectionMax: number;
  readonly heldBytesPerCallerMax: number;
  readonly heldBytesMax: number;
}

/** The names of the bounds, as the configuration file has them. */
type HeldBytesLimit =
  | "transfer_wait_max"
  | "held_bytes_per_connection_max"
  | "held_bytes_per_caller_max"
  | "held_bytes_max";

/** The connection and the caller that bytes are held for. */
export interface HeldFor {
  /** The connection, by identity. */
  readonly connection: object;
  /** The name that the connection's caller is counted under. */
  readonly caller: string;
}

/** A request or a reply that takes memory until its peer has done its part. */
export interface Holding {
  bytes: number;
  /** The instant since which its peer has done nothing for it. */
  sinceMs: number;
  /** False once it was released or dropped. */
  isHeld: boolean;
  readonly scopes: readonly Scope[];
  /** Its place in the list of each scope. */
  places: readonly Node<Holding>[];
  readonly heldFor: HeldFor;
  /** Gives the memory back, whatever becomes of the call. */
  readonly drop: () => void;
}

/** A bound, and what is held within it. */
interface Scope {
  readonly limit: HeldBytesLimit;
  readonly bytesMax: number;
  bytes: number;
  /**
   * Those that wait for their peers, in the order of `sinceMs`: the first has waited longest. No
   * Set: with one, far more of each call outlives a young collection (docs/internals/decisions.md).
   */
  readonly holdings: Yallist<Holding>;
}

/** Counts the bytes of requests and replies on their way, and drops what is too much or too old. */
export class HeldBytes {
  /** The number that was dropped, by the limit that it was above. */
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

  /** Holds bytes until they are released or dropped. `drop` may be called before this returns. */
  hold(heldFor: HeldFor, bytes: number, drop: () => void): Holding {
    const scopes = this.#scopesOf(heldFor);
    const sinceMs = this.#clock.monotonicMs();
    const holding: Holding = { bytes: 0, sinceMs, isHeld: true, scopes, heldFor, drop, places: [] };
    beginWait(holding);
    this.grow(holding, bytes);
    this.#arm();
    return holding;
  }

  /** Holds more for the same: bytes of a request that is not whole yet. */
  grow(holding: Holding, bytes: number): void {
    if (!holding.isHeld) return;
    holding.bytes += bytes;
    for (const scope of holding.scopes) scope.bytes += bytes;
    for (const scope of holding.scopes) this.#enforce(scope);
  }

  /** Notes that a request is whole and takes `less` now. It counts on, and is not dropped any more. */
  keep(holding: Holding, less: number): void {
    if (!holding.isHeld) return;
    holding.bytes -= less;
    for (const scope of holding.scopes) scope.bytes -= less;
    endWait(holding);
  }

  /** Notes that a reader has taken bytes of a reply: its wait begins anew. */
  taken(holding: Holding, bytes: number): void {
    if (!holding.isHeld) return;
    holding.bytes -= bytes;
    holding.sinceMs = this.#clock.monotonicMs();
    for (const scope of holding.scopes) scope.bytes -= bytes;
    endWait(holding);
    beginWait(holding);
  }

  /** Ends holding. A second time does nothing. */
  release(holding: Holding, { connection, caller }: HeldFor): void {
    if (!holding.isHeld) return;
    holding.isHeld = false;
    endWait(holding);
    for (const scope of holding.scopes) scope.bytes -= holding.bytes;
    if (isEmpty(this.#connections.get(connection))) this.#connections.delete(connection);
    if (isEmpty(this.#callers.get(caller))) this.#callers.delete(caller);
  }

  /** Ends the timer. */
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

  /** Sets the timer for the one that has waited longest. One timer, however many there are. */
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

/** Puts a holding behind all that wait, in each of its scopes. */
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
