import { ageMs, type Instant } from "../base/instant.ts";
import type { Session } from "../base/session.ts";
import type { Token } from "../base/token.ts";
import { bytesOf } from "../cache/entry-table.ts";
import type { ValidationCache } from "../cache/validation-cache.ts";
import type { DelegateReply, SignedSessionReply } from "../transport/transport.ts";

/** A receiver overestimates a signed session's age by the latency of its Sync, in ms. */
const EXPIRY_MARGIN_MS = 1_000;
const RENEWAL_MIN_MS = 10_000;
const PAUSE_MIN_MS = 1_000;
const PAUSE_MAX_MS = 300_000;

/** A response with a header token, the session as the client knew it, and the request's time. */
interface Exchange {
  readonly reply: Pick<DelegateReply, "signedSession" | "omission">;
  readonly session: Session;
  readonly sentAt: Instant;
}

/** The signed session of an issuer's last exchange, and when to exchange for another (P-167). */
export class SignedSessionCopy {
  /** The age from which a request renews it without waiting, in ms. */
  readonly #renewInMs: number;
  /** Undefined if the token came alone, although the authority issues signed sessions. */
  readonly #signed: SignedSessionReply | undefined;
  readonly #sentAt: Instant;
  /** If the token came alone, only a session with fewer bytes of attributes can get a copy. */
  readonly #bytesLimit: number | undefined;
  /** True if an early renewal returned it, and did not move the deadline. */
  readonly #isInVain: boolean;
  #pauseMs: number;
  #pausedUntilMs = -Infinity;

  constructor({ reply, session, sentAt }: Exchange, replaced: SignedSessionCopy | undefined) {
    const { signedSession: signed, omission } = reply;
    this.#signed = signed;
    if (omission !== undefined) this.#bytesLimit = omission === "too-long" ? bytesOf(session) : 0;
    this.#sentAt = sentAt;
    this.#pauseMs = replaced === undefined ? 0 : replaced.#pauseMs;
    this.#isInVain =
      signed !== undefined &&
      replaced !== undefined &&
      replaced.#signed !== undefined &&
      ageMs(replaced.#sentAt, sentAt) >= replaced.#renewInMs &&
      signed.validForMs - replaced.#leftMs(sentAt) < EXPIRY_MARGIN_MS;
    this.#renewInMs = this.#renewalAgeMs(replaced);
  }

  /** Returns the signed session, unless this client knows that receivers would ignore it. */
  valueFor(session: Session, cache: ValidationCache, now: Instant): Token | undefined {
    if (this.#signed === undefined || this.isOutdated(session, cache, now)) return undefined;
    this.#pauseMs = 0;
    return this.#signed.value;
  }

  /** True if there is a signed session, and receivers would ignore it. */
  isOutdated(session: Session, cache: ValidationCache, now: Instant): boolean {
    if (this.#signed === undefined) return false;
    const { asOf, version } = this.#signed;
    if (version < session.version || cache.isOutdated(session, asOf)) return true;
    return this.#leftMs(now) <= EXPIRY_MARGIN_MS;
  }

  /** True if a request should start an exchange without waiting for it. */
  isDue(session: Session, cache: ValidationCache, now: Instant): boolean {
    if (ageMs(this.#sentAt, now) < this.#renewInMs || cache.isStopped) return false;
    return this.#bytesLimit === undefined || bytesOf(session) < this.#bytesLimit;
  }

  /** True if a request should wait for an exchange, which is then likely to return a newer copy. */
  mayRenew(now: Instant): boolean {
    return this.#signed !== undefined && now.monotonicMs >= this.#pausedUntilMs;
  }

  /** Call this after an exchange that has failed or gained nothing. */
  backOff(now: Instant): void {
    // The requests that shared one exchange count as one failure.
    if (!this.mayRenew(now)) return;
    this.#pauseMs = Math.min(Math.max(PAUSE_MIN_MS, 2 * this.#pauseMs), PAUSE_MAX_MS);
    this.#pausedUntilMs = now.monotonicMs + this.#pauseMs;
  }

  #renewalAgeMs(replaced: SignedSessionCopy | undefined): number {
    if (this.#signed === undefined) {
      // The cause may pass: an incident ends, or the session shrinks.
      const lastMs =
        replaced !== undefined && replaced.#signed === undefined ? replaced.#renewInMs : 0;
      return Math.min(Math.max(RENEWAL_MIN_MS, 2 * lastMs), PAUSE_MAX_MS);
    }
    // An early renewal lets the copy last through an outage. It is in vain if the deadline is the
    // absolute one, or that of an idle user. One such renewal proves neither, because the exchange
    // of a user who returns from a pause overtakes that request's touch.
    const isDeadlineFixed = this.#isInVain && replaced !== undefined && replaced.#isInVain;
    return isDeadlineFixed ? Infinity : Math.max(RENEWAL_MIN_MS, this.#signed.validForMs / 2);
  }

  #leftMs(now: Instant): number {
    return (this.#signed?.validForMs ?? 0) - ageMs(this.#sentAt, now);
  }
}
