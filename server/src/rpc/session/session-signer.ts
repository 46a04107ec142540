import { hash, type KeyObject } from "node:crypto";

import type { SignedSession } from "@coatcheck/proto";
import { sealSignedSession } from "@coatcheck/proto/internal/signed-session";

import type { Log } from "../../base/log.js";
import type { CallerDirectory } from "../../configuration/callers/caller-directory.js";
import { type Caller, LOCAL_CALLER, mayAccessTenant } from "../../configuration/callers/caller.js";
import type { IncidentTracker } from "../../revocations/log/incident-tracker.js";
import type { Keyring } from "../../session/cipher.js";
import {
  millisToDuration,
  millisToTimestamp,
  toWireRevision,
} from "../../session/codec/convert.js";
import { DerivedKeys } from "../../session/signed-session-keys.js";
import { decryptRecord } from "../../store/codec/encrypted-data.js";
import type { ValidateReply } from "../../store/commands/validate-session.js";
import type { Store } from "../../store/store.js";
import type { SignedSessionGrant } from "../wire/event-codec.js";
import { encodeValidateReply, validForMs } from "../wire/validate-reply.js";
import { type DelegationSigner, keyNameOf, type SignedToken } from "./delegation-signer.js";

interface SignerSettings {
  readonly delegation: { readonly signsSessions: boolean };
  readonly callers: CallerDirectory | undefined;
  /** The keys that encrypt attributes in the store. */
  readonly keyring: Keyring;
}

interface SignerContext {
  readonly store: Pick<Store, "latestTimeMs" | "mayReuseRevisions">;
  readonly deployment: { read(): Promise<string> };
  readonly incidents: Pick<IncidentTracker, "maxStalenessMs">;
  readonly log: Log;
  readonly counters: { readonly signedSessions: Map<string, number> };
}

/** The reason why a token comes alone. */
type Omission = "too-long" | "no-recipient" | "caching-stopped" | "failed";

/** The delegation token that a signed session accompanies. */
interface SigningTerms {
  readonly token: SignedToken;
  readonly tenantId: string;
  readonly audience: readonly string[];
}

/** Issues signed sessions, and the keys that open them (P-160 to P-162). */
export class SessionSigner {
  readonly #settings: () => SignerSettings;
  readonly #delegationSigner: Pick<DelegationSigner, "keyring">;
  readonly #context: SignerContext;
  readonly #derived = new WeakMap<KeyObject, DerivedKeys>();
  #hasWarned = false;

  constructor(
    settings: () => SignerSettings,
    delegationSigner: Pick<DelegationSigner, "keyring">,
    context: SignerContext,
  ) {
    this.#settings = settings;
    this.#delegationSigner = delegationSigner;
    this.#context = context;
  }

  /** Signs a valid session. It never rejects, because the token also works alone. */
  async sign(reply: ValidateReply, terms: SigningTerms): Promise<SignedSession | undefined> {
    if (!this.#isOn()) return undefined;
    // A missing encryption key must fail only the receivers' validations, as it does without this.
    const result = await this.#sign(reply, terms).catch(() => "failed" as const);
    const isSigned = typeof result !== "string";
    const label = isSigned ? "signed" : result;
    const counts = this.#context.counters.signedSessions;
    counts.set(label, (counts.get(label) ?? 0) + 1);
    return isSigned ? result : undefined;
  }

  /**
   * Returns the store's time, and the caller's keys unless it already has them. Call it after the
   * Sync's pulls. Only a caller with the `validator` role can Sync.
   *
   * @public Called through `RevocationContext`.
   */
  grant(caller: Caller, deploymentId: string, heldKeysId: string): SignedSessionGrant {
    const keys = this.#isOn() ? [...this.#delegationSigner.keyring.keys.values()] : [];
    const names = keys.map((key) => keyNameOf(key, caller));
    const id = keys.length === 0 ? "" : idOf([deploymentId, ...names.sort()]);
    const timeMs = keys.length === 0 ? undefined : this.#context.store.latestTimeMs();
    const storeTime = timeMs === undefined ? undefined : millisToTimestamp(timeMs);
    if (id === heldKeysId) return { storeTime };
    const delivered = keys.map((key) => {
      const derived = this.#keysOf(key, deploymentId);
      const decryptionKey = derived.recipient(caller.name).secret.export();
      return { name: keyNameOf(key, caller), publicKey: derived.publicKey, decryptionKey };
    });
    return { storeTime, signedSessionKeys: { id, keys: delivered } };
  }

  async #sign(
    reply: ValidateReply,
    { token, tenantId, audience }: SigningTerms,
  ): Promise<SignedSession | Omission> {
    const { deployment, incidents } = this.#context;
    if (reply.record === undefined) return "failed";
    if (incidents.maxStalenessMs === 0) return "caching-stopped";
    const keys = this.#keysOf(token.signingKey, await deployment.read());
    const recipients = this.#readersOf(audience, tenantId).map((name) => keys.recipient(name));
    if (recipients.length === 0) return "no-recipient";
    const record = decryptRecord(this.#settings().keyring, reply.record, tenantId);
    const storeTimeMs = Math.floor(record.nowMs);
    // The token expires on the slowest clock of a cluster, which may be set right later.
    const tokenLeftMs = Math.max(0, Math.min(token.validForMs, token.expiresAtMs - storeTimeMs));
    // The grace period is that of the user's token, which the delegation token outlasts.
    const validation = encodeValidateReply(
      { ...reply, record, graceLeftMs: undefined },
      { maxStalenessMs: 0, cacheable: true, verified: { validForMs: tokenLeftMs, key: "" } },
    );
    const value = sealSignedSession(
      { storeTimeMs, validation },
      hash("sha256", token.token, "buffer"),
      { privateKey: keys.privateKey, recipients },
    );
    if (value === undefined) return "too-long";
    return {
      value,
      asOf: toWireRevision(reply.asOf),
      version: BigInt(record.version),
      validFor: millisToDuration(validForMs(record, undefined)),
    };
  }

  /** Returns the callers in the audience that could validate the token now. */
  #readersOf(audience: readonly string[], tenantId: string): readonly string[] {
    const { callers } = this.#settings();
    if (callers === undefined) return [LOCAL_CALLER.name];
    return [...new Set(audience)].filter((name) => {
      const caller = callers.byName.get(name);
      return caller?.roles.has("validator") === true && mayAccessTenant(caller, tenantId);
    });
  }

  #isOn(): boolean {
    const { store, log } = this.#context;
    if (!this.#settings().delegation.signsSessions) return false;
    // A new receiver would accept an `as_of` from a lost part of the log, although the session has
    // been revoked at a reused revision before it.
    if (!store.mayReuseRevisions) return true;
    if (!this.#hasWarned) {
      log.warn({}, "delegation.signed_sessions has no effect with COATCHECK_REDIS_ENTERPRISE");
    }
    this.#hasWarned = true;
    return false;
  }

  #keysOf(key: KeyObject, deploymentId: string): DerivedKeys {
    const known = this.#derived.get(key);
    const keys = known?.deploymentId === deploymentId ? known : new DerivedKeys(key, deploymentId);
    this.#derived.set(key, keys);
    return keys;
  }
}

function idOf(parts: readonly string[]): string {
  return hash("sha256", parts.join("\n"), "base64url").slice(0, 11);
}
