import { BoundedMap } from "../base/bounded-map.js";
import type { Clock } from "../base/clock.js";
import type { Session } from "../base/session.js";
import { tokenDigest } from "../base/token.js";

/** The tokens that are remembered, as many as a cache holds by default. One that is forgotten rotates later. */
const TOKENS_MAX = 100_000;
/** The pause between two attempts with one token, in ms: it spares an authority that is away. */
const RETRY_MS = 10_000;

/**
 * Says when a token is old enough to be rotated.
 *
 * A session does not tell the age of its token, and what a browser says of it cannot be trusted.
 * But a rotation is an update, so the token is at least as old as the last update was when this
 * process first saw it. So no token is rotated early, by any number of processes with any clocks.
 */
export class RotationSchedule {
  readonly #dueAtMs = new BoundedMap<string, number>(TOKENS_MAX, () => undefined);
  readonly #everyMs: number;
  readonly #clock: Clock;

  constructor(everyMs: number, clock: Clock) {
    this.#everyMs = everyMs;
    this.#clock = clock;
  }

  /** True for the one request that should rotate a current token now. */
  claim(token: string, { lastSeenAtMs, updatedAtMs }: Session): boolean {
    return this.#claim(tokenDigest(token), this.#everyMs - Math.max(0, lastSeenAtMs - updatedAtMs));
  }

  /** True for the one request that should show a retired token to the authority now. */
  claimRetired(token: string): boolean {
    return this.#claim(`retired ${tokenDigest(token)}`, 0);
  }

  #claim(key: string, firstWaitMs: number): boolean {
    const nowMs = this.#clock.monotonicMs();
    const known = this.#dueAtMs.get(key);
    const dueAtMs = known ?? nowMs + firstWaitMs;
    const isDue = dueAtMs <= nowMs;
    if (isDue || known === undefined) this.#dueAtMs.set(key, isDue ? nowMs + RETRY_MS : dueAtMs);
    return isDue;
  }
}
