import { createHmac, type KeyObject, timingSafeEqual } from "node:crypto";

import type { Revision } from "./revision.ts";
import { checksum, encodeSecret, parseSessionId } from "./token.ts";

// docs/protocol/delegation.md specifies the format.

const PREFIX = "ccd1_";
const FINGERPRINT_CHARS = 8;
const PROOF_MAC_CHARS = 22;
const FORMAT = /^(ccd1_(\w{24})(\w{8})([\w-]{1,1514}))(\w{43})(\w{6})$/;

export interface DelegationClaims {
  readonly sessionId: string;
  readonly tokenFamily: Revision;
  /** The expiry on the store's clock. */
  readonly expiresAtMs: number;
  /** The names of the callers that may validate the token. None contains a comma. */
  readonly audience: readonly string[];
}

export interface DelegationLifetimes {
  readonly lifetimeMaxMs: number;
  readonly headerLifetimeMs: number;
}

/** A well-formed delegation token. Its claims are untrusted until `hasValidMac` accepts it. */
export interface ParsedDelegation extends DelegationClaims {
  readonly fingerprint: string;
  readonly signedText: string;
  readonly mac: string;
}

const fingerprints = new WeakMap<KeyObject, string>();

/**
 * Identifies a key by its value. With its configured id, an instance that has another key under that
 * id would take genuine tokens for forged.
 */
export function fingerprintOf(key: KeyObject): string {
  const fingerprint = fingerprints.get(key) ?? macOf(key, "").slice(0, FINGERPRINT_CHARS);
  fingerprints.set(key, fingerprint);
  return fingerprint;
}

export function signDelegation(claims: DelegationClaims, key: KeyObject, tenantId: string): string {
  const { sessionId, tokenFamily, expiresAtMs, audience } = claims;
  const fields = [tokenFamily.generation, tokenFamily.sequence, expiresAtMs, ...audience];
  const signedText =
    PREFIX + sessionId + fingerprintOf(key) + Buffer.from(fields.join()).toString("base64url");
  const body = signedText + macOf(key, `${signedText}\n${tenantId}`);
  return body + checksum(body);
}

/** Returns undefined if the format or the checksum is wrong. */
export function parseDelegation(text: string): ParsedDelegation | undefined {
  const [, signedText = "", sessionId = "", fingerprint = "", claims = "", mac = "", sum] =
    FORMAT.exec(text) ?? [];
  const partition = parseSessionId(sessionId);
  if (partition === undefined || checksum(signedText + mac) !== sum) return undefined;
  const fields = Buffer.from(claims, "base64url").toString().split(",");
  const [generation, sequence, expiry, ...audience] = fields;
  const tokenFamily = { partition, generation: Number(generation), sequence: Number(sequence) };
  const expiresAtMs = Number(expiry);
  return { sessionId, tokenFamily, expiresAtMs, audience, fingerprint, signedText, mac };
}

export function hasValidMac(token: ParsedDelegation, key: KeyObject, tenantId: string): boolean {
  const expected = macOf(key, `${token.signedText}\n${tenantId}`);
  return timingSafeEqual(Buffer.from(expected), Buffer.from(token.mac));
}

/** What a token proof states: this caller has presented this token while it was valid (P-154). */
export interface ProofClaims {
  readonly tokenDigest: string;
  readonly tenantId: string;
  readonly callerName: string;
}

export function signProof(claims: ProofClaims, tokenFamily: Revision, key: KeyObject): string {
  const family = `${tokenFamily.generation}.${tokenFamily.sequence}`;
  const text = ["proof", family, claims.tokenDigest, claims.callerName, claims.tenantId].join("\n");
  const mac = createHmac("sha256", key).update(text).digest("base64url");
  return `${family}.${mac.slice(0, PROOF_MAC_CHARS)}`;
}

function macOf(key: KeyObject, text: string): string {
  return encodeSecret(createHmac("sha256", key).update(text).digest());
}
