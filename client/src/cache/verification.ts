import type { SignedSessionKeys, SyncReply } from "../base/event.ts";
import { ageMs, type Instant } from "../base/instant.ts";
import type { Revision } from "../base/revision.ts";

/** How long a client relies on a delegation key after the authority last confirmed it, in ms. */
export const KEY_TRUST_MS = 60_000;

/** A response in which the authority has signed or verified a delegation token. */
export interface KeyUse {
  readonly sentAt: Instant;
  /** The token's remaining lifetime at `sentAt`, in ms. */
  readonly validForMs: number;
  /** The key's name in Sync responses, if the response had one. */
  readonly key?: string | undefined;
  /** True for a signed session, which anyone with a leaked key can make. It confirms no key. */
  readonly isSigned?: boolean;
}

/**
 * The authority's confirmation that a delegation token is genuine and names this caller (P-150).
 * Whether its session is live is up to the session's cache entry.
 */
export interface Verification extends KeyUse {
  readonly sessionId: string;
  readonly tokenFamily: Revision;
}

const NO_KEYS: SignedSessionKeys = { id: "", keys: [] };

/** The delegation keys that the latest Sync has listed, and the keys for signed sessions (P-162). */
export class ListedKeys {
  #signedSessionKeys = NO_KEYS;
  /** The listed keys whose signed sessions have filled entries. */
  readonly #signingKeys = new Set<string>();
  #keys: readonly string[] = [];
  #hasStoreTime = false;
  #sentAt: Instant | undefined;

  get signedSessionKeys(): SignedSessionKeys {
    return this.#signedSessionKeys;
  }

  /** True if a Sync has withdrawn the keys. Before the first Sync, the client cannot tell. */
  get areSignedSessionsOff(): boolean {
    return this.#signedSessionKeys !== NO_KEYS && this.#signedSessionKeys.id === "";
  }

  /** True if the latest Sync's instance signs sessions. */
  get areSignedSessionsExpected(): boolean {
    return this.#hasStoreTime;
  }

  /** Returns true if a key is no longer listed whose signed sessions have filled entries. */
  record(sentAt: Instant, reply: SyncReply): boolean {
    const { delegationKeys = [], signedSessionKeys, storeTimeMs } = reply;
    const hasLostKey = [...this.#signingKeys].some((key) => !delegationKeys.includes(key));
    if (hasLostKey) this.#signingKeys.clear();
    this.#keys = delegationKeys;
    this.#hasStoreTime = storeTimeMs !== undefined;
    this.#sentAt = sentAt;
    this.#signedSessionKeys = signedSessionKeys ?? this.#signedSessionKeys;
    return hasLostKey;
  }

  includes(key: string): boolean {
    return this.#keys.includes(key);
  }

  recordSigningKey(key = ""): void {
    this.#signingKeys.add(key);
  }

  forgetSignedSessionKeys(): void {
    this.#signedSessionKeys = NO_KEYS;
  }

  /** Returns how much longer a token is unexpired and its key may be relied on, in ms. */
  trustedForMs(use: KeyUse, now: Instant, staleMaxMs = 0): number {
    const { sentAt, validForMs, key } = use;
    const spentMs = ageMs(sentAt, now);
    const listedAt = key !== undefined && this.#keys.includes(key) ? this.#sentAt : undefined;
    const usedMs = use.isSigned === true ? Infinity : spentMs;
    const keyAgeMs = listedAt === undefined ? usedMs : Math.min(usedMs, ageMs(listedAt, now));
    return Math.min(validForMs - spentMs, KEY_TRUST_MS + staleMaxMs - keyAgeMs);
  }
}
