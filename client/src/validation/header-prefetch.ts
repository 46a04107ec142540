import type { Clock } from "../base/clock.ts";
import { ageMs, type Instant, instantOf } from "../base/instant.ts";
import type { Audience, DelegateReply } from "../transport/transport.ts";
import { type IssuedTokens, keyOfTerms } from "./issued-tokens.ts";
import type { SourceEntry } from "./validation.ts";

/** How long a DelegateSession call shows that no proxy denies that method, in ms (P-117). */
const ALLOWED_FOR_MS = 60_000;
/** All counts are halved after this many cache misses, so that they follow the traffic. */
const MISSES_MAX = 256;
/** The authority's limit for one request. */
const ASKED_MAX = 4;
const TRACKED_MAX = 64;

interface Demand {
  readonly audience: Audience;
  /** The exchanges that requests have made, or would have made without the prefetch. */
  exchanges: number;
}

/**
 * Lets a cache miss or an update fetch the header tokens that its request is likely to need, which
 * saves their exchanges (P-176).
 */
export class HeaderPrefetch {
  readonly #clock: Clock;
  readonly #issued: IssuedTokens;
  readonly #demands = new Map<string, Demand>();
  #misses = 0;
  #allowedAt: Instant | undefined;

  constructor(clock: Clock, issued: IssuedTokens) {
    this.#clock = clock;
    this.#issued = issued;
  }

  /**
   * Returns the audiences to ask for now, if there are any. More than half of the misses must have
   * needed an audience, so that the authority wastes fewer signatures than it saves calls.
   */
  audiences(): readonly Audience[] | undefined {
    if (this.#allowedAt === undefined) return undefined;
    if (ageMs(this.#allowedAt, instantOf(this.#clock)) >= ALLOWED_FOR_MS) return undefined;
    const likely = [...this.#demands.values()].filter(
      ({ exchanges }) => exchanges > this.#misses / 2,
    );
    if (likely.length === 0) return undefined;
    return likely.slice(0, ASKED_MAX).map(({ audience }) => audience);
  }

  /** Call this after a DelegateSession call of its own has succeeded. */
  recordAllowed(sentAt: Instant): void {
    this.#allowedAt = sentAt;
  }

  /** Counts a cache miss for a valid session token. */
  recordMiss(): void {
    this.#misses += 1;
    if (this.#misses < MISSES_MAX) return;
    this.#misses /= 2;
    for (const [key, demand] of this.#demands) {
      demand.exchanges /= 2;
      if (demand.exchanges < 1) this.#demands.delete(key);
    }
  }

  /** Counts an exchange for a header token, or the first use of a token that has saved one. */
  recordDemand(audience: Audience): void {
    const key = audience.join();
    const demand = this.#demands.get(key);
    // Without a ceiling, a time with few misses would justify signatures for long after it.
    if (demand !== undefined) demand.exchanges = Math.min(demand.exchanges + 1, MISSES_MAX);
    else if (this.#demands.size < TRACKED_MAX) this.#demands.set(key, { audience, exchanges: 1 });
  }

  /** Stores the tokens of an accepted response. `isMiss` is false for that of an update. */
  store({ snapshot, sentAt }: SourceEntry, { audiences, delegations, isMiss }: Prefetched): void {
    const now = instantOf(this.#clock);
    for (const [index, audience] of audiences.entries()) {
      const reply = delegations[index];
      if (reply === undefined) continue;
      const terms = { snapshot, audience, lifetimeMs: undefined, forHeader: true };
      const key = keyOfTerms(terms);
      const savesExchange =
        (isMiss && this.#issued.needsExchange(key, snapshot.session, now)) ||
        this.#issued.get(key)?.savesExchange === true;
      this.#issued.put(terms, reply, sentAt).savesExchange = savesExchange;
    }
  }
}

interface Prefetched {
  readonly audiences: readonly Audience[];
  readonly delegations: readonly (DelegateReply | undefined)[];
  readonly isMiss: boolean;
}
