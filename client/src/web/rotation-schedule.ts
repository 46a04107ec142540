import { BoundedMap } from "../base/bounded-map.ts";
import type { Clock } from "../base/clock.ts";
import type { Session } from "../base/session.ts";
import { tokenDigest } from "../base/token.ts";

/**
 * The number of tokens to track, equal to the default cache size. An evicted token rotates later
 * than scheduled.
 */
const TOKENS_MAX = 100_000;
/**
 * The delay between two rotation attempts for one token, in ms. It limits the load during an
 * outage.
 */
const RETRY_MS = 10_000;

/**
 * Decides when a token is old enough to be rotated.
 *
 * A session does not include its token's age, and the browser cannot be trusted to report it. But a
 * rotation counts as an update, so the token is at least as old as the session's last update was
 * when this process first saw it. No token is therefore rotated early, whatever the number of
 * processes and their clocks.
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

  /**
   * True for the one request that should now present a retired token to the authority, to detect
   * reuse.
   */
  claimRetired(token: string): boolean {
    return this.#claim(`retired ${tokenDigest(token)}`, 0);
  }

  #claim(key: string, firstWaitMs: number): boolean {
    const nowMs = this.#clock.monotonicMs();
    const scheduledAtMs = this.#dueAtMs.get(key);
    const dueAtMs = scheduledAtMs ?? nowMs + firstWaitMs;
    const isDue = dueAtMs <= nowMs;
    if (isDue || scheduledAtMs === undefined)
      this.#dueAtMs.set(key, isDue ? nowMs + RETRY_MS : dueAtMs);
    return isDue;
  }
}
