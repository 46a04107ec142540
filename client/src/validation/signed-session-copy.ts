import { ageMs, type Instant } from "../base/instant.js";
import type { Session } from "../base/session.js";
import type { Token } from "../base/token.js";
import type { ValidationCache } from "../cache/validation-cache.js";
import type { SignedSessionReply } from "../transport/transport.js";

/** A receiver overestimates a signed session's age by the latency of its Sync, in ms. */
const EXPIRY_MARGIN_MS = 1_000;
const RENEWAL_MIN_MS = 10_000;
const PAUSE_MIN_MS = 1_000;
const PAUSE_MAX_MS = 300_000;

/** An issuer's copy of a signed session, and its backoff between exchanges for a newer one (P-167). */
export class SignedSessionCopy {
  /** The age from which a request renews it in the background, so that it lasts through an outage. */
  readonly renewInMs: number;
  readonly #signed: SignedSessionReply;
  readonly #sentAt: Instant;
  #pauseMs: number;
  #pausedUntilMs = -Infinity;

  constructor(signed: SignedSessionReply, sentAt: Instant, replaced?: SignedSessionCopy) {
    this.#signed = signed;
    this.#sentAt = sentAt;
    this.#pauseMs = replaced === undefined ? 0 : replaced.#pauseMs;
    // A deadline that has not moved is the absolute one, or that of an idle user.
    const gainMs = signed.validForMs - (replaced === undefined ? 0 : replaced.#leftMs(sentAt));
    const wasDue = replaced !== undefined && ageMs(replaced.#sentAt, sentAt) >= replaced.renewInMs;
    const isInVain = wasDue && gainMs < EXPIRY_MARGIN_MS;
    this.renewInMs = isInVain ? Infinity : Math.max(RENEWAL_MIN_MS, signed.validForMs / 2);
  }

  /** Returns the signed session, unless this client knows that receivers would ignore it. */
  valueFor(session: Session, cache: ValidationCache, now: Instant): Token | undefined {
    const { value, asOf, version } = this.#signed;
    if (version < session.version || cache.isOutdated(session, asOf)) return undefined;
    if (this.#leftMs(now) <= EXPIRY_MARGIN_MS) return undefined;
    this.#pauseMs = 0;
    return value;
  }

  mayRenew(now: Instant): boolean {
    return now.monotonicMs >= this.#pausedUntilMs;
  }

  /** Call this after an exchange that has failed or gained nothing. */
  backOff(now: Instant): void {
    // The requests that shared one exchange count as one failure.
    if (!this.mayRenew(now)) return;
    this.#pauseMs = Math.min(Math.max(PAUSE_MIN_MS, 2 * this.#pauseMs), PAUSE_MAX_MS);
    this.#pausedUntilMs = now.monotonicMs + this.#pauseMs;
  }

  #leftMs(now: Instant): number {
    return this.#signed.validForMs - ageMs(this.#sentAt, now);
  }
}
