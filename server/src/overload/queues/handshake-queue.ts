import type { Clock } from "../../base/clock.ts";

/** gRPC clients give up a dial after 20 s. Closing it earlier would fail the calls that wait for it. */
export const HANDSHAKE_WAIT_MAX_MS = 30_000;
/** A turn's time for starting handshakes: a share of its other work. Their later steps cost more. */
export const SLICE = { share: 1 / 3, maxMs: 25 };
/** The longest time for which accepting connections may delay the next handshake. */
export const ACCEPT_PRIORITY_MS = 20;
/**
 * A client can abandon a dial after this time, but leave its socket open. The SDK does so if
 * grpc-js has changed the private members with which it closes a dial.
 */
export const STALL_MS = 4_000;
/**
 * More than `size` waiting handshakes within `ms` of a stall are mostly abandoned dials. For `ms`,
 * the queue then keeps only the newest few, and none whose ClientHello was slow to arrive.
 */
export const FLOOD = { size: 1_024, ms: 10_000, waitingMax: 64, helloMaxMs: 500 };

type Cause = keyof HandshakeQueue["closed"];

interface Handshake {
  readonly acceptedAtMs: number;
  start(): void;
  close(): void;
}

/**
 * Orders the TLS handshakes that wait to start, without I/O or timers. The newest goes first, because
 * its client is the least likely to have given up. `connections_max` bounds the queue.
 */
export class HandshakeQueue {
  /** The connections that were closed before their handshake, by cause. */
  readonly closed = { expired: 0, flood: 0, silent: 0, oversized: 0 };
  readonly #clock: Pick<Clock, "monotonicMs">;
  /** Oldest first. */
  readonly #waiting: { readonly handshake: Handshake; readonly sinceMs: number }[] = [];
  #progressAtMs = 0;
  #sliceEndMs = 0;
  #resumedAtMs = -Infinity;
  #floodEndMs = -Infinity;

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  get size(): number {
    return this.#waiting.length;
  }

  /** Takes the latest delay of the event loop. */
  sample(eventLoopMs: number): void {
    if (eventLoopMs >= STALL_MS) this.#resumedAtMs = this.#clock.monotonicMs();
  }

  /** Queues a handshake whose first bytes have arrived. */
  add(handshake: Handshake): void {
    const nowMs = this.#clock.monotonicMs();
    if (this.size === 0) this.#progressAtMs = nowMs;
    if (this.size >= FLOOD.size && nowMs - this.#resumedAtMs < FLOOD.ms) {
      this.#floodEndMs = nowMs + FLOOD.ms;
    }
    const isFlood = nowMs < this.#floodEndMs;
    if (isFlood && nowMs - handshake.acceptedAtMs > FLOOD.helloMaxMs)
      this.close(handshake, "flood");
    else this.#waiting.push({ handshake, sinceMs: nowMs });
    if (isFlood) this.#closeOldest(this.size - FLOOD.waitingMax, "flood");
  }

  remove(handshake: Handshake): void {
    const index = this.#waiting.findIndex((entry) => entry.handshake === handshake);
    if (index >= 0) this.#waiting.splice(index, 1);
  }

  close(handshake: Handshake, cause: Cause): void {
    this.closed[cause] += 1;
    handshake.close();
  }

  /**
   * Starts a slice of handshakes at the end of a turn of the event loop, and returns true if it did.
   * Node accepts one connection per turn, so after an accept the kernel may hold newer ones, which
   * only short turns can reach.
   */
  endTurn(hasAccepted: boolean): boolean {
    const nowMs = this.#clock.monotonicMs();
    const live = this.#waiting.findIndex(({ sinceMs }) => nowMs - sinceMs < HANDSHAKE_WAIT_MAX_MS);
    this.#closeOldest(live < 0 ? this.size : live, "expired");
    const otherWorkMs = nowMs - this.#progressAtMs;
    if (hasAccepted && otherWorkMs < ACCEPT_PRIORITY_MS) return false;
    this.#sliceEndMs = nowMs + Math.min(SLICE.maxMs, SLICE.share * otherWorkMs);
    this.#waiting.pop()?.handshake.start();
    return true;
  }

  /** Starts another handshake and returns true, unless the slice has ended. */
  continueSlice(): boolean {
    this.#progressAtMs = this.#clock.monotonicMs();
    const next = this.#progressAtMs < this.#sliceEndMs ? this.#waiting.pop() : undefined;
    next?.handshake.start();
    return next !== undefined;
  }

  #closeOldest(count: number, cause: Cause): void {
    for (const { handshake } of this.#waiting.splice(0, count)) this.close(handshake, cause);
  }
}
