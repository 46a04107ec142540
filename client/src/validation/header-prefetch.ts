import type { Clock } from "../base/clock.ts";
import { ageMs, type Instant, instantOf } from "../base/instant.ts";
import type { Session } from "../base/session.ts";
import type { Audience, DelegateReply } from "../transport/transport.ts";
import { AudienceForecast } from "./audience-forecast.ts";
import { type IssuedTokens, keyOfTerms, type TokenTerms } from "./issued-tokens.ts";
import type { SourceEntry } from "./validation.ts";

/** How long a DelegateSession call shows that no proxy denies that method, in ms (P-117). */
const ALLOWED_FOR_MS = 60_000;

/** A request whose response can carry header tokens. */
export interface Prefetch {
  readonly source: "miss" | "update";
  /** Undefined if the request asks for none. */
  readonly audiences: readonly Audience[] | undefined;
}

/**
 * Lets a cache miss or an update fetch the header tokens that its request is likely to need, which
 * saves their exchanges (P-176).
 */
export class HeaderPrefetch {
  readonly #clock: Clock;
  readonly #issued: IssuedTokens;
  /** A gateway may call a service after most of its misses, but after few of its updates. */
  readonly #forecasts = { miss: new AudienceForecast(), update: new AudienceForecast() };
  /** The session objects that came from an update. */
  readonly #updated = new WeakSet<Session>();
  #allowedAt: Instant | undefined;

  constructor(clock: Clock, issued: IssuedTokens) {
    this.#clock = clock;
    this.#issued = issued;
  }

  /** Chooses the audiences for a request that presents a session's own token. */
  begin(source: Prefetch["source"]): Prefetch {
    const isAllowed =
      this.#allowedAt !== undefined &&
      ageMs(this.#allowedAt, instantOf(this.#clock)) < ALLOWED_FOR_MS;
    const likely = isAllowed ? this.#forecasts[source].likely() : [];
    return { source, audiences: likely.length === 0 ? undefined : likely };
  }

  /** Call this after a DelegateSession call of its own has succeeded. */
  recordAllowed(sentAt: Instant): void {
    this.#allowedAt = sentAt;
  }

  /** Counts an exchange for a header token, which the session's last response could have saved. */
  recordExchange({ snapshot, audience }: TokenTerms): void {
    this.#forecasts[this.#updated.has(snapshot.session) ? "update" : "miss"].recordDemand(audience);
  }

  /** Counts a response that the cache has accepted, and stores its tokens. */
  onAccepted(
    { source, audiences = [] }: Prefetch,
    { snapshot, sentAt }: SourceEntry,
    delegations: readonly (DelegateReply | undefined)[] = [],
  ): void {
    const forecast = this.#forecasts[source];
    forecast.recordResponse();
    if (source === "update") this.#updated.add(snapshot.session);
    for (const [index, audience] of audiences.entries()) {
      const reply = delegations[index];
      if (reply === undefined) continue;
      const terms = { snapshot, audience, lifetimeMs: undefined, forHeader: true };
      const key = keyOfTerms(terms);
      const isNeeded = this.#issued.needsExchange(key, snapshot.session, instantOf(this.#clock));
      const creditFor = isNeeded ? forecast : this.#issued.get(key)?.creditFor;
      this.#issued.put(terms, reply, sentAt).creditFor = creditFor;
    }
  }
}
