import { hash, type KeyObject } from "node:crypto";

import type { Log } from "../../base/log.ts";
import type { Caller } from "../../configuration/callers/caller.ts";
import { DerivedKeys } from "../../session/signed-session-keys.ts";
import type { Store } from "../../store/store.ts";
import { type SignedSessionGrant, toWireTimes } from "../wire/event-codec.ts";
import { type DelegationSigner, keyNameOf } from "./delegation-signer.ts";

interface KeyringContext {
  readonly isConfigured: () => boolean;
  readonly delegationSigner: Pick<DelegationSigner, "keyring">;
  readonly store: Pick<Store, "partitionTimesMs" | "mayReuseRevisions">;
  readonly log: Log;
}

/** Holds the keys of signed sessions, and delivers them in Sync responses (P-161, P-162). */
export class SignedSessionKeyring {
  readonly #context: KeyringContext;
  readonly #derived = new WeakMap<KeyObject, DerivedKeys>();
  #hasWarned = false;

  constructor(context: KeyringContext) {
    this.#context = context;
  }

  isOn(): boolean {
    const { isConfigured, store, log } = this.#context;
    if (!isConfigured()) return false;
    // A new receiver would accept an `as_of` from a lost part of the log, although the session has
    // been revoked at a reused revision before it.
    if (!store.mayReuseRevisions) return true;
    if (!this.#hasWarned) {
      log.warn({}, "delegation.signed_sessions has no effect with COATCHECK_REDIS_ENTERPRISE");
    }
    this.#hasWarned = true;
    return false;
  }

  keysOf(key: KeyObject, deploymentId: string): DerivedKeys {
    const known = this.#derived.get(key);
    const keys = known?.deploymentId === deploymentId ? known : new DerivedKeys(key, deploymentId);
    this.#derived.set(key, keys);
    return keys;
  }

  /**
   * Returns the store's time, and the caller's keys unless it already has them. Call it after the
   * Sync's pulls. Only a caller with the `validator` role can Sync.
   */
  grant(caller: Caller, deploymentId: string, heldKeysId: string): SignedSessionGrant {
    const { delegationSigner, store } = this.#context;
    const keys = this.isOn() ? [...delegationSigner.keyring.keys.values()] : [];
    const names = keys.map((key) => keyNameOf(key, caller));
    const id = keys.length === 0 ? "" : idOf([deploymentId, ...names.sort()]);
    const times = keys.length === 0 ? {} : toWireTimes(store.partitionTimesMs());
    if (id === heldKeysId) return times;
    const delivered = keys.map((key) => {
      const derived = this.keysOf(key, deploymentId);
      const decryptionKey = derived.recipient(caller.name).secret.export();
      return { name: keyNameOf(key, caller), publicKey: derived.publicKey, decryptionKey };
    });
    return { ...times, signedSessionKeys: { id, keys: delivered } };
  }
}

function idOf(parts: readonly string[]): string {
  return hash("sha256", parts.join("\n"), "base64url").slice(0, 11);
}
