import type { Revision } from "../../../session/revision.js";
import {
  REQUEST_ID_REUSED,
  type RequestIdReused,
  type RequestRecord,
} from "../../commands/request.js";
import type { DeviceProgress } from "../../commands/revoke-device.js";

/** The time for which a mutation can be repeated, in ms. */
const REQUEST_TTL_MS = 600_000;

/** The result of a mutation, as far as it is needed to hand it out again. No facts, no secrets. */
export type Remembered =
  | {
      readonly kind: "create";
      readonly sessionId: string;
      readonly nonce: string;
      readonly tokenDigest: string;
      readonly evicted: readonly string[];
      readonly revision: Revision;
    }
  | {
      readonly kind: "rotate";
      readonly nonce: string;
      readonly successorDigest: string;
      readonly revision: Revision;
    }
  /** A creation that has begun to end all sessions of its subject. */
  | { readonly kind: "evict-all" }
  | { readonly kind: "claim"; readonly sessionId: string }
  | { readonly kind: "update"; readonly revision: Revision }
  | {
      readonly kind: "revoke";
      readonly revision: Revision;
      readonly recoveredAs: string | undefined;
    }
  | { readonly kind: "scope"; readonly revision: Revision; readonly countEstimate: number }
  | { readonly kind: "device"; readonly progress: DeviceProgress; readonly finished: boolean };

interface Entry {
  readonly argumentsDigest: string;
  readonly expiresAtMs: number;
  readonly result: Remembered;
}

/**
 * The results of one partition's mutations by request. All live equally long and
 * the partition's time never goes back, so the oldest entries are the first to
 * expire, and above `entriesMax` the first to be forgotten early.
 */
export class IdempotencyRecords {
  readonly #entries = new Map<string, Entry>();
  readonly #entriesMax: number;

  constructor(entriesMax: number) {
    this.#entriesMax = entriesMax;
  }

  /** True if an unexpired record exists under the key. */
  has(key: string, nowMs: number): boolean {
    return nowMs < (this.#entries.get(key)?.expiresAtMs ?? -Infinity);
  }

  /** Finds the result of a request; undefined where the request is new. */
  recall(
    request: RequestRecord | undefined,
    nowMs: number,
  ): Remembered | RequestIdReused | undefined {
    const entry = request === undefined ? undefined : this.#entries.get(request.key);
    if (request === undefined || entry === undefined || nowMs >= entry.expiresAtMs) {
      return undefined;
    }
    return entry.argumentsDigest === request.argumentsDigest ? entry.result : REQUEST_ID_REUSED;
  }

  /** Keeps the result of a request; that of a later batch of the same request replaces it. */
  remember(request: RequestRecord | undefined, result: Remembered, nowMs: number): void {
    if (request === undefined) {
      return;
    }
    this.#entries.delete(request.key);
    this.#entries.set(request.key, {
      argumentsDigest: request.argumentsDigest,
      expiresAtMs: nowMs + REQUEST_TTL_MS,
      result,
    });
    this.forgetExpired(nowMs);
  }

  /** Drops the requests that can no longer be repeated. */
  forgetExpired(nowMs: number): void {
    for (const [key, entry] of this.#entries) {
      if (nowMs < entry.expiresAtMs && this.#entries.size <= this.#entriesMax) {
        return;
      }
      this.#entries.delete(key);
    }
  }
}
