import { generateKeySync, type KeyObject, timingSafeEqual } from "node:crypto";
import { crc32 } from "node:zlib";

import { formatDuration } from "../../base/duration.ts";
import type { Log } from "../../base/log.ts";
import { WarnOnce } from "../../base/warn-once.ts";
import { RpcError } from "../../calls/status.ts";
import type { CallerDirectory } from "../../configuration/callers/caller-directory.ts";
import { type Caller, LOCAL_CALLER } from "../../configuration/callers/caller.ts";
import type { Keyring } from "../../session/cipher.ts";
import {
  type DelegationClaims,
  type DelegationLifetimes,
  fingerprintOf,
  hasValidMac,
  type ParsedDelegation,
  type ProofClaims,
  signDelegation,
  signProof,
} from "../../session/delegation-token.ts";
import { partitionOf } from "../../session/partition.ts";
import type { Revision } from "../../session/revision.ts";
import type { ValidateCommand } from "../../store/commands/validate-session.ts";
import type { Store } from "../../store/store.ts";
import { invalidField } from "../validation/field-rules.ts";

const LIFETIME_DEFAULT_MS = 300_000;
const LIFETIME_MIN_MS = 1_000;
/** A shorter header token is replaced as often as a default token, to leave as much time for a call. */
const HALVED_LIFETIME_MIN_MS = 480_000;
const WARNINGS_MAX = 256;

interface SignerSettings {
  readonly delegation: Keyring & DelegationLifetimes;
  readonly callers: CallerDirectory | undefined;
}

interface SignerContext {
  readonly store: Pick<Store, "kind" | "now">;
  readonly log: Log;
  readonly counters: { audienceMisses: number };
}

interface SigningTerms {
  readonly tenantId: string;
  readonly caller: Caller;
  readonly createdAtMs: number;
  /** In ms. Undefined selects the default. */
  readonly lifetime: number | "header" | undefined;
}

/** A verified delegation token or token proof. */
export interface Verified {
  readonly tokenFamily: Revision;
  readonly validForMs: number;
  /** The key's name in Sync responses. */
  readonly key: string;
}

/** A new delegation token. */
export interface SignedToken extends Omit<Verified, "tokenFamily"> {
  readonly token: string;
  readonly renewInMs: number;
  readonly expiresAtMs: number;
  readonly signingKey: KeyObject;
}

type PresentedToken = Pick<ValidateCommand, "tenantId" | "sessionId" | "tokenDigest">;

/** Signs and verifies delegation tokens under the current configuration (P-147, P-148, P-154). */
export class DelegationSigner {
  readonly #settings: () => SignerSettings;
  readonly #context: SignerContext;
  /** A memory store's sessions end with this process, so its key need not be shared or saved. */
  readonly #memoryKeyring: Keyring | undefined;
  readonly #once: WarnOnce;

  constructor(settings: () => SignerSettings, context: SignerContext) {
    this.#settings = settings;
    this.#context = context;
    this.#once = new WarnOnce(context.log, WARNINGS_MAX);
    if (context.store.kind !== "memory") return;
    const key = generateKeySync("hmac", { length: 256 });
    this.#memoryKeyring = { keys: new Map([["", key]]), writeKey: { id: "", key } };
  }

  get keyring(): Keyring {
    const { delegation } = this.#settings();
    return delegation.keys.size > 0 ? delegation : (this.#memoryKeyring ?? delegation);
  }

  /** Throws if there is no signing key, or if the audience or the lifetime is not allowed. */
  sign(
    claims: Omit<DelegationClaims, "expiresAtMs">,
    { tenantId, caller, createdAtMs, lifetime }: SigningTerms,
  ): SignedToken {
    const { writeKey } = this.keyring;
    if (writeKey === undefined) {
      throw new RpcError(
        "KEY_UNAVAILABLE",
        "Delegation tokens are turned off, because this authority instance has no signing key; " +
          "set delegation.keys and delegation.write_key in its configuration",
      );
    }
    const { lifetimeMaxMs, headerLifetimeMs } = this.#settings().delegation;
    const isHeader = lifetime === "header";
    const lifetimeMs = isHeader
      ? headerLifetimeMs
      : (lifetime ?? Math.min(LIFETIME_DEFAULT_MS, lifetimeMaxMs));
    if (lifetimeMs < LIFETIME_MIN_MS || lifetimeMs > lifetimeMaxMs) {
      const bound = `from 1s to ${formatDuration(lifetimeMaxMs)} (delegation.max_lifetime)`;
      throw invalidField("lifetime", bound);
    }
    this.#checkAudience(claims.audience);
    const nowMs = Math.floor(this.#context.store.now());
    // Rounding gives all gateways the same token, so that a receiver has fewer to verify.
    const steps = lifetimeMs < HALVED_LIFETIME_MIN_MS ? 5 : 2;
    const stepMs = typeof lifetime === "number" ? 1 : Math.floor(lifetimeMs / steps);
    // A short session needs only one header token, and sessions of one instant renew at different times.
    const ageMs = Math.max(0, nowMs - createdAtMs) + (crc32(claims.sessionId) % (stepMs / 2));
    const spentMs = Math.floor(isHeader ? ageMs : nowMs) % stepMs;
    const validForMs = lifetimeMs - spentMs;
    const expiresAtMs = nowMs + validForMs;
    const signingKey = writeKey.key;
    const token = signDelegation({ ...claims, expiresAtMs }, signingKey, tenantId);
    const key = keyNameOf(signingKey, caller);
    return { token, validForMs, renewInMs: stepMs - spentMs, key, expiresAtMs, signingKey };
  }

  /** Verifies a delegation token, or returns its rejection. Throws if its key is unknown. */
  verify(
    token: ParsedDelegation,
    tenantId: string,
    caller: Caller,
  ): Verified | "expired-absolute" | "not-found" {
    const { tokenFamily, expiresAtMs, audience } = token;
    const validForMs = Math.floor(expiresAtMs - this.#context.store.now());
    if (validForMs <= 0) return "expired-absolute";
    const keys = [...this.keyring.keys.values()];
    const key = keys.find((candidate) => fingerprintOf(candidate) === token.fingerprint);
    if (key === undefined) {
      throw new RpcError(
        "KEY_UNAVAILABLE",
        "This authority instance lacks the key that signed the delegation token; " +
          "give every instance the same delegation.keys",
      );
    }
    if (!hasValidMac(token, key, tenantId)) return "not-found";
    if (caller === LOCAL_CALLER || audience.includes(caller.name))
      return { tokenFamily, validForMs, key: keyNameOf(key, caller) };
    this.#context.counters.audienceMisses += 1;
    this.#once.warn(
      { caller: caller.name, audience: audience.join() },
      "a caller presented a delegation token whose audience omits it; the gateway must name every service of a chain",
    );
    return "not-found";
  }

  /** Returns the proof that a token of this family is valid, if the caller can get delegation tokens. */
  prove(token: PresentedToken, tokenFamily: Revision, caller: Caller): string | undefined {
    const { writeKey } = this.keyring;
    if (writeKey === undefined || !caller.roles.has("issuer")) return undefined;
    return signProof(claimsOf(token, caller), tokenFamily, writeKey.key);
  }

  /** Returns undefined unless `prove` has made this proof for the token and the caller. */
  verifyProof(token: PresentedToken, proof: string, caller: Caller): Verified | undefined {
    const [generation = NaN, sequence = NaN] = proof.split(".", 2).map(Number);
    const tokenFamily = { partition: partitionOf(token.sessionId), generation, sequence };
    const given = Buffer.from(proof);
    const key = [...this.keyring.keys.values()].find((candidate) => {
      const expected = Buffer.from(signProof(claimsOf(token, caller), tokenFamily, candidate));
      return expected.length === given.length && timingSafeEqual(expected, given);
    });
    const validForMs = this.#settings().delegation.headerLifetimeMs;
    return key && { tokenFamily, validForMs, key: keyNameOf(key, caller) };
  }

  /** Lists the keys for a Sync response. */
  keysFor(caller: Caller): string[] {
    return Array.from(this.keyring.keys.values(), (key) => keyNameOf(key, caller));
  }

  /** One known name is enough, or removing a caller would stop the calls to all the others. */
  #checkAudience(audience: readonly string[]): void {
    const { callers } = this.#settings();
    if (callers === undefined) {
      this.#once.warn(
        {},
        "no callers are configured, so any client can validate a delegation token",
      );
      return;
    }
    const unknown = audience.filter((name) => !callers.byName.has(name));
    if (unknown.length === audience.length)
      throw invalidField("audience", "a list with the name of at least one configured caller");
    for (const name of unknown)
      this.#once.warn(
        { caller: name },
        "the audience of a delegation token names an unknown caller",
      );
  }
}

/** The name includes the caller, because the audience check must be repeated if that is renamed. */
export function keyNameOf(key: KeyObject, caller: Caller): string {
  return `${fingerprintOf(key)}.${caller.name}`;
}

function claimsOf({ tenantId, tokenDigest }: PresentedToken, caller: Caller): ProofClaims {
  return { tenantId, tokenDigest, callerName: caller.name };
}
