import type { Revision } from "../../../session/revision.ts";
import {
  type IdempotentRequest,
  REQUEST_ID_REUSED,
  type RequestIdReused,
} from "../../commands/common.ts";
import type { DeviceProgress } from "../../commands/revoke-sessions.ts";

/** How long a retry of a mutation returns the original result, in ms. */
const REQUEST_TTL_MS = 600_000;

/**
 * The parts of a mutation's result that are needed to respond to a retry. They include no session
 * data and no secrets.
 */
export type SavedResult =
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
  /** Marks a creation that has started to evict all sessions of its subject. */
  | { readonly kind: "evict-all" }
  | { readonly kind: "claim"; readonly sessionId: string }
  | { readonly kind: "update"; readonly revision: Revision }
  | {
      readonly kind: "announced";
      readonly order: number;
      readonly atMs: number;
      readonly sessionIds: readonly string[];
    }
  | { readonly kind: "completed"; readonly revision: Revision; readonly updatedCount: number }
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
  readonly result: SavedResult;
}

/**
 * The results of one partition's mutations, by request key, for idempotent retries. All records
 * have the same TTL and the partition's time never goes back, so insertion order is expiry order.
 * Above `entriesMax`, the oldest records are dropped before they expire.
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

  /**
   * Returns the stored result of a request, or undefined if there is none. Returns
   * `REQUEST_ID_REUSED` if the same request id was used with different arguments.
   */
  find(
    request: IdempotentRequest | undefined,
    nowMs: number,
  ): SavedResult | RequestIdReused | undefined {
    const entry = request === undefined ? undefined : this.#entries.get(request.key);
    if (request === undefined || entry === undefined || nowMs >= entry.expiresAtMs) {
      return undefined;
    }
    return entry.argumentsDigest === request.argumentsDigest ? entry.result : REQUEST_ID_REUSED;
  }

  /** Stores the result of a request. A later batch of the same request replaces that result. */
  save(request: IdempotentRequest | undefined, result: SavedResult, nowMs: number): void {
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

  /** Drops the expired records, and the oldest records above `entriesMax`. */
  forgetExpired(nowMs: number): void {
    for (const [key, entry] of this.#entries) {
      if (nowMs < entry.expiresAtMs && this.#entries.size <= this.#entriesMax) {
        return;
      }
      this.#entries.delete(key);
    }
  }
}
