import { ageMs, type Instant } from "../base/instant.js";
import type { Revision } from "../base/revision.js";

/** How long a client relies on a delegation key after the authority last confirmed it, in ms. */
export const KEY_TRUST_MS = 60_000;

/** A response in which the authority has signed or verified a delegation token. */
export interface KeyUse {
  readonly sentAt: Instant;
  /** The token's remaining lifetime at `sentAt`, in ms. */
  readonly validForMs: number;
  /** The key's name in Sync responses; undefined if the authority is too old to list its keys. */
  readonly key?: string | undefined;
}

/**
 * The authority's confirmation that a delegation token is genuine and names this caller (P-150).
 * Whether its session is live is up to the session's cache entry.
 */
export interface Verification extends KeyUse {
  readonly sessionId: string;
  readonly tokenFamily: Revision;
}

/** The delegation keys that the latest Sync has listed. */
export class ListedKeys {
  #keys: readonly string[] = [];
  #sentAt: Instant | undefined;

  record(sentAt: Instant, keys: readonly string[] = []): void {
    this.#keys = keys;
    this.#sentAt = sentAt;
  }

  /** Returns how much longer a token is unexpired and its key may be relied on, in ms. */
  trustedForMs({ sentAt, validForMs, key }: KeyUse, now: Instant, staleMaxMs = 0): number {
    const spentMs = ageMs(sentAt, now);
    const listedAt = key !== undefined && this.#keys.includes(key) ? this.#sentAt : undefined;
    const keyAgeMs = listedAt === undefined ? spentMs : Math.min(spentMs, ageMs(listedAt, now));
    return Math.min(validForMs - spentMs, KEY_TRUST_MS + staleMaxMs - keyAgeMs);
  }
}
