import { createPublicKey, type KeyObject } from "node:crypto";

import type { Session } from "@coatcheck/client";
import { ASSERTION_TYPE } from "@coatcheck/client/assertions";
import { calculateJwkThumbprint, exportJWK, type JWK, SignJWT } from "jose";

import type { Identity } from "./identity.ts";

/** The content of an assertion. Times are in ms since the Unix epoch. */
interface AssertionInput {
  /** The name of the rule, which determines the audience and the attributes. */
  readonly rule: string;
  readonly audience: string;
  readonly identity: Identity;
  readonly issuedAtMs: number;
  readonly expiresAtMs: number;
}

/** Two expiry times that differ by less than this many ms count as the same lease. */
const SAME_LEASE_MS = 20;

/** Signs assertions with the first key, and publishes the public keys of all of them. */
export class Signer {
  readonly #issuer: string;
  readonly #key: KeyObject;
  /** Caches one assertion per session, rule and lease, until the session leaves the SDK's cache. */
  readonly #cache = new WeakMap<
    Session,
    Map<string, { expiresAtMs: number; jwt: Promise<string> }>
  >();
  /** The public keys, each named by its thumbprint (RFC 7638). */
  readonly publicKeys: Promise<readonly (JWK & { kid: string })[]>;

  constructor(issuer: string, keys: readonly KeyObject[]) {
    const [first] = keys;
    // A verifier that finds two keys with the same `kid` uses neither.
    if (
      first === undefined ||
      keys.some((key, at) => keys.findIndex((other) => other.equals(key)) < at)
    ) {
      throw new RangeError(
        "assertions.key_files lists the same key more than once; remove the duplicate",
      );
    }
    this.#issuer = issuer;
    this.#key = first;
    this.publicKeys = Promise.all(
      keys.map(async (key) => {
        const jwk = await exportJWK(createPublicKey(key));
        return { ...jwk, kid: await calculateJwkThumbprint(jwk), alg: "EdDSA", use: "sig" };
      }),
    );
  }

  /** Returns the JWT for a session that has just been found valid. */
  async sign(session: Session, input: AssertionInput): Promise<string> {
    const { rule, expiresAtMs } = input;
    if (!this.#cache.has(session)) this.#cache.set(session, new Map());
    const byRule = this.#cache.get(session);
    const cached = byRule?.get(rule);
    if (cached !== undefined && Math.abs(cached.expiresAtMs - expiresAtMs) < SAME_LEASE_MS)
      return await cached.jwt;
    const jwt = this.#createJwt(input);
    byRule?.set(rule, { expiresAtMs, jwt });
    return await jwt;
  }

  async #createJwt({
    identity,
    audience,
    issuedAtMs,
    expiresAtMs,
  }: AssertionInput): Promise<string> {
    const [publicKey] = await this.publicKeys;
    const times = { iat: Math.floor(issuedAtMs / 1_000), exp: Math.floor(expiresAtMs) / 1_000 };
    return await new SignJWT({ iss: this.#issuer, aud: audience, ...times, ...identity })
      .setProtectedHeader({ alg: "EdDSA", typ: ASSERTION_TYPE, kid: publicKey?.kid ?? "" })
      .sign(this.#key);
  }
}
