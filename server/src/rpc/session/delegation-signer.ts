import { generateKeySync } from "node:crypto";

import { formatDuration } from "../../base/duration.js";
import type { Log } from "../../base/log.js";
import { RpcError } from "../../calls/status.js";
import type { CallerDirectory } from "../../configuration/callers/caller-directory.js";
import { type Caller, LOCAL_CALLER } from "../../configuration/callers/caller.js";
import type { Keyring } from "../../session/cipher.js";
import {
  type DelegationClaims,
  fingerprintOf,
  hasValidMac,
  type ParsedDelegation,
  signDelegation,
} from "../../session/delegation-token.js";
import type { Store } from "../../store/store.js";
import { invalidField } from "../validation/field-rules.js";

const LIFETIME_DEFAULT_MS = 300_000;
const LIFETIME_MIN_MS = 1_000;
const WARNINGS_MAX = 256;

interface SignerSettings {
  readonly delegation: Keyring & { readonly lifetimeMaxMs: number };
  readonly callers: CallerDirectory | undefined;
}

/** Signs and verifies delegation tokens under the current configuration (P-147, P-148). */
export class DelegationSigner {
  readonly #settings: () => SignerSettings;
  readonly #store: Pick<Store, "now">;
  readonly #log: Log;
  /** A memory store's sessions end with this process, so its key need not be shared or saved. */
  readonly #memoryKeyring: Keyring | undefined;
  readonly #warned = new Set<string>();

  constructor(settings: () => SignerSettings, store: Pick<Store, "kind" | "now">, log: Log) {
    this.#settings = settings;
    this.#store = store;
    this.#log = log;
    if (store.kind !== "memory") return;
    const key = generateKeySync("hmac", { length: 256 });
    this.#memoryKeyring = { keys: new Map([["", key]]), writeKey: { id: "", key } };
  }

  get #keyring(): Keyring {
    const { delegation } = this.#settings();
    return delegation.keys.size > 0 ? delegation : (this.#memoryKeyring ?? delegation);
  }

  /** Throws if there is no signing key, or if the audience or the lifetime is not allowed. */
  sign(
    claims: Omit<DelegationClaims, "expiresAtMs">,
    tenantId: string,
    requestedMs: number | undefined,
  ): { readonly token: string; readonly lifetimeMs: number } {
    const { writeKey } = this.#keyring;
    if (writeKey === undefined) {
      throw new RpcError(
        "KEY_UNAVAILABLE",
        "Delegation tokens are turned off, because this authority instance has no signing key; " +
          "set delegation.keys and delegation.write_key in its configuration",
      );
    }
    const { lifetimeMaxMs } = this.#settings().delegation;
    const lifetimeMs = requestedMs ?? Math.min(LIFETIME_DEFAULT_MS, lifetimeMaxMs);
    if (lifetimeMs < LIFETIME_MIN_MS || lifetimeMs > lifetimeMaxMs) {
      const bound = `from 1s to ${formatDuration(lifetimeMaxMs)} (delegation.max_lifetime)`;
      throw invalidField("lifetime", bound);
    }
    this.#checkAudience(claims.audience);
    const nowMs = Math.floor(this.#store.now());
    // Rounding gives all gateways the same token, so that a receiver has fewer to verify.
    const stepMs = requestedMs === undefined ? Math.floor(lifetimeMs / 5) : 1;
    const expiresAtMs = nowMs - (nowMs % stepMs) + lifetimeMs;
    const token = signDelegation({ ...claims, expiresAtMs }, writeKey.key, tenantId);
    return { token, lifetimeMs: expiresAtMs - nowMs };
  }

  /** Returns the token's remaining lifetime in ms, or its rejection. Throws if its key is unknown. */
  verify(
    token: ParsedDelegation,
    tenantId: string,
    caller: Caller,
  ): number | "expired-absolute" | "not-found" {
    const remainingMs = Math.floor(token.expiresAtMs - this.#store.now());
    if (remainingMs <= 0) return "expired-absolute";
    const keys = [...this.#keyring.keys.values()];
    const key = keys.find((candidate) => fingerprintOf(candidate) === token.fingerprint);
    if (key === undefined) {
      throw new RpcError(
        "KEY_UNAVAILABLE",
        "This authority instance lacks the key that signed the delegation token; " +
          "give every instance the same delegation.keys",
      );
    }
    const isInAudience = caller === LOCAL_CALLER || token.audience.includes(caller.name);
    return hasValidMac(token, key, tenantId) && isInAudience ? remainingMs : "not-found";
  }

  /** One known name is enough, or removing a caller would stop the calls to all the others. */
  #checkAudience(audience: readonly string[]): void {
    const { callers } = this.#settings();
    if (callers === undefined) {
      this.#warnOnce("no callers are configured, so any client can validate a delegation token");
      return;
    }
    const unknown = audience.filter((name) => !callers.names.has(name));
    if (unknown.length === audience.length)
      throw invalidField("audience", "a list with the name of at least one configured caller");
    for (const name of unknown)
      this.#warnOnce("the audience of a delegation token names an unknown caller", name);
  }

  #warnOnce(message: string, caller?: string): void {
    if (this.#warned.has(caller ?? "") || this.#warned.size >= WARNINGS_MAX) return;
    this.#warned.add(caller ?? "");
    this.#log.warn({ caller }, message);
  }
}
