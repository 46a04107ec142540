/**
 * Schedules a client's dials to one address (P-31).
 *
 * - `healthy`: dials start at once.
 * - `silent`: calls or handshakes get no response. One dial probes, with exponential backoff and
 *   jitter, and the others wait for its success.
 * - `failed`: an attempt has failed. Dials fail with its cause, so that calls report it without
 *   waiting, until the next probe makes the peer `silent`.
 *
 * A completed handshake, or a response after a timeout, makes the peer `healthy`.
 *
 * A handshake without progress may be dead, or waiting for a busy peer. So a probe runs alongside
 * the earlier attempts, which keep their place in the peer's queue until they expire.
 */
import type { Clock, Timer } from "../../base/clock.ts";
import type { Randomness } from "../../base/random.ts";

/** The range of the delay after a failed attempt, and of the interval between silent probes. */
const FAILED_MS = { min: 100, early: 1_000, max: 4_000 };
const SILENT_MS = { min: 2_000, early: 2_000, max: 8_000 };
/** The limit `early` applies for this long, so that a client recovers soon from a short fault. */
const EARLY_MS = 10_000;
/** A peer is silent once its handshakes have made no progress for this long. */
const FIRST_PROBE_MS = 3_000;
/** The time for a handshake that is not a probe. A probe has two intervals. */
const HANDSHAKE_MS = 20_000;
/** A timer that is this late shows a busy event loop, which may not have read the response yet. */
const LATE_MS = 100;
/** The peer may close this many new connections in a row before further dials are delayed. */
const DROPS_MAX = 9;
/** The time within which grpc-js asks again for a channel that has failed to connect. */
const YIELD_MS = 600;

export interface Timing {
  readonly clock: Clock;
  readonly randomness: Randomness;
}

/** The events of one attempt to connect. Those that follow its end are ignored. */
export interface AttemptListener {
  /** The TCP or the TLS handshake has completed. */
  readonly onProgress: () => void;
  /** Returns true if this attempt has won. */
  readonly onConnected: () => boolean;
  readonly onFailure: (cause: unknown) => void;
}

/** A channel's request for a connection. */
export interface Dial {
  /** The dial with the highest priority probes. Only ordinary calls have 0. */
  readonly priority: number;
  /** True if the peer closed this channel's last connection right after its handshake. */
  readonly wasDropped: boolean;
  /** Opens a socket, and returns the function that destroys it. */
  attempt(listener: AttemptListener): () => void;
  fail(cause: unknown): void;
  /** Called for each probe of a silent peer, whose name may have other addresses by now. */
  resolveAgain(): void;
}

interface Attempt {
  readonly expiresAtMs: number;
  readonly destroy: () => void;
}

/** The backoff, which lasts until the peer is healthy. */
interface Outage {
  readonly sinceMs: number;
  /** The last delay, without its jitter. */
  delayMs: number;
  probeAtMs: number;
  /** The priority of the dial that has caused the delay. */
  priority: number;
}

type State =
  | { readonly name: "healthy" }
  | { readonly name: "silent"; readonly outage: Outage }
  | { readonly name: "failed"; readonly outage: Outage; readonly cause: unknown };

/** Shortens a delay by up to a quarter. */
export function withJitter(delayMs: number, randomness: Randomness): number {
  return delayMs * (1 - randomness.fraction() / 4);
}

/** Syncs and revocations never wait for a delay that other calls have caused, and get the next turn. */
function turnAtMs(dial: Dial, { priority, probeAtMs }: Outage): number {
  if (dial.priority > 0) return priority > 0 ? probeAtMs : -Infinity;
  return probeAtMs + (priority > 0 ? YIELD_MS : 0);
}

/** One address of one target. The comment at the top of this file has the rules. */
export class Peer {
  readonly #timing: Timing;
  readonly #retryFailed: () => void;
  /** The attempts of each dial, oldest first. A dial without any waits for a probe. */
  readonly #dials = new Map<Dial, Attempt[]>();
  #state: State = { name: "healthy" };
  #timer: Timer | undefined;
  #drops = 0;
  #usedAtMs = -Infinity;

  constructor(timing: Timing, retryFailed: () => void) {
    this.#retryFailed = retryFailed;
    this.#timing = timing;
  }

  /** True if there is no dial, and no backoff to remember. */
  get isIdle(): boolean {
    return this.#dials.size === 0 && this.#nowMs > this.#usedAtMs + SILENT_MS.max;
  }

  get state(): State["name"] {
    return this.#state.name;
  }

  get #nowMs(): number {
    return this.#timing.clock.monotonicMs();
  }

  request(dial: Dial): void {
    const state = this.#state;
    this.#dials.set(dial, []);
    this.#drops = dial.wasDropped ? this.#drops + 1 : 0;
    if (state.name === "healthy") {
      if (this.#drops <= DROPS_MAX) this.#attempt(dial, FIRST_PROBE_MS);
      else if (!this.#timer) this.#probeIn(withJitter(SILENT_MS.min, this.#timing.randomness));
    } else if (this.#nowMs >= turnAtMs(dial, state.outage)) {
      this.#probe(dial, Math.max(state.outage.delayMs, SILENT_MS.min));
    } else if (state.name === "failed") this.#fail(dial, state.cause);
    else if (!this.#timer) this.#probeIn(turnAtMs(dial, state.outage) - this.#nowMs);
  }

  /** If the last dial failed, probes at once, without resetting the backoff. */
  skipDelay(): void {
    if (this.#state.name !== "failed") return;
    this.#state.outage.probeAtMs = -Infinity;
    this.#retryFailed();
  }

  /** Ends a dial, and destroys the sockets of its attempts. */
  withdraw(dial: Dial): void {
    this.#destroyAttempts(dial, () => true);
    this.#dials.delete(dial);
    this.#usedAtMs = this.#nowMs;
    if (this.#dials.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** Records that the peer has not responded for `durationMs`. */
  recordSilence(durationMs = 0): Outage {
    const sinceMs = (this.#usedAtMs = this.#nowMs) - durationMs;
    const outage = { sinceMs, delayMs: 0, probeAtMs: sinceMs, priority: 0 };
    if (this.#state.name === "healthy") this.#state = { name: "silent", outage };
    return this.#state.outage;
  }

  /** Records a response on an established connection. */
  recordResponse(endsSilence: boolean): void {
    this.#drops = 0;
    if (endsSilence) this.#recover(false);
  }

  /** Ends the backoff. With `areAttemptsStale`, dials that are in a handshake start another. */
  #recover(areAttemptsStale: boolean): void {
    if (this.state !== "healthy") this.#retryFailed();
    this.#state = { name: "healthy" };
    for (const [dial, attempts] of this.#dials) {
      if (areAttemptsStale || attempts.length === 0) this.#attempt(dial, FIRST_PROBE_MS);
    }
  }

  #backOff(outage: Outage, { min, early, max }: typeof FAILED_MS): number {
    const limitMs = this.#nowMs - outage.sinceMs < EARLY_MS ? early : max;
    return (outage.delayMs = Math.min(limitMs, Math.max(min, 2 * outage.delayMs)));
  }

  #probeIn(delayMs: number, mayPostpone = true): void {
    const dueAtMs = this.#nowMs + delayMs;
    this.#timer?.cancel();
    this.#timer = this.#timing.clock.setTimer(delayMs, () => {
      const lateMs = this.#nowMs - dueAtMs;
      if (mayPostpone && lateMs >= LATE_MS) {
        this.#probeIn(Math.min(lateMs, FIRST_PROBE_MS), false);
        return;
      }
      const dials = [...this.#dials.keys()];
      const first = dials.reduce((a, b) => (b.priority > a.priority ? b : a));
      this.#probe(first, this.#backOff(this.recordSilence(delayMs), SILENT_MS));
      for (const dial of dials) dial.resolveAgain();
    });
  }

  #probe(dial: Dial, intervalMs: number): void {
    const nowMs = this.#nowMs;
    const outage = this.recordSilence();
    const delayMs = withJitter(intervalMs, this.#timing.randomness);
    outage.probeAtMs = nowMs + delayMs;
    outage.priority = dial.priority;
    this.#state = { name: "silent", outage };
    for (const each of this.#dials.keys()) {
      this.#destroyAttempts(each, ({ expiresAtMs }) => expiresAtMs <= nowMs);
    }
    this.#attempt(dial, delayMs, 1.5 * intervalMs);
  }

  /** Starts an attempt. The next probe follows after `patienceMs` without progress. */
  #attempt(dial: Dial, patienceMs: number, probeLifetimeMs?: number): void {
    const attempts = (): Attempt[] => this.#dials.get(dial) ?? [];
    const destroy = dial.attempt({
      onProgress: () => {
        if (attempts().includes(attempt)) this.#probeIn(patienceMs);
      },
      onConnected: () => {
        if (!attempts().includes(attempt)) return false;
        attempts().splice(attempts().indexOf(attempt), 1);
        this.withdraw(dial);
        // A probe has overtaken the attempts that were made before it.
        this.#recover(probeLifetimeMs !== undefined && this.state !== "healthy");
        return true;
      },
      onFailure: (cause) => {
        if (attempts().at(-1) === attempt) this.#recordFailure(dial, cause);
        else this.#destroyAttempts(dial, (each) => each === attempt);
      },
    });
    const attempt = { destroy, expiresAtMs: this.#nowMs + (probeLifetimeMs ?? HANDSHAKE_MS) };
    attempts().push(attempt);
    this.#probeIn(patienceMs);
  }

  #recordFailure(dial: Dial, cause: unknown): void {
    const outage = this.recordSilence();
    // Attempts that ran together count as one failure.
    if (this.state !== "failed") {
      const delayMs = withJitter(this.#backOff(outage, FAILED_MS), this.#timing.randomness);
      outage.probeAtMs = this.#nowMs + delayMs;
    }
    this.#state = { name: "failed", outage, cause };
    outage.priority = Math.max(outage.priority, dial.priority);
    for (const [each, attempts] of this.#dials) {
      if (each === dial || attempts.length === 0) this.#fail(each, cause);
    }
  }

  #fail(dial: Dial, cause: unknown): void {
    this.withdraw(dial);
    dial.fail(cause);
  }

  #destroyAttempts(dial: Dial, isSelected: (attempt: Attempt) => boolean): void {
    const attempts = this.#dials.get(dial) ?? [];
    for (const attempt of attempts.filter(isSelected)) {
      attempts.splice(attempts.indexOf(attempt), 1);
      attempt.destroy();
    }
  }
}
