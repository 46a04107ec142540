import { createHmac, hash, randomBytes } from "node:crypto";
import { crc32 } from "node:zlib";

import { randomBase62 } from "../base/random.ts";
import { PARTITION_COUNT } from "./partition.ts";

/*
 * Creates and parses tokens. Only the RPC layer handles tokens; the stores see only their digests.
 *
 * A token is `cc1_` + session id (24) + secret (43) + checksum (6), which is always 77 ASCII
 * characters.
 *
 * The session id is public and encodes the partition, so any authority instance can route a token
 * without a lookup. The secret is 32 bytes in base62. It is never decoded: comparison, hashing and
 * derivation all use its characters. The checksum (CRC-32/ISO-HDLC of everything before it) lets
 * the authority reject malformed tokens before any I/O, and lets secret scanners recognize leaked
 * tokens (S-03).
 *
 * Only the SHA-256 of the whole token is stored. A rotation must therefore never use the whole
 * token as the HMAC key for the next one. HMAC replaces a key longer than 64 bytes with its
 * SHA-256, which is exactly the stored digest, so a dump of the store would yield valid tokens. The
 * key is the 43-character secret instead, which the store never sees.
 */

const TOKEN_PREFIX = "cc1_";
const RECOVERY_TOKEN_PREFIX = "ccr1_";
const SESSION_ID_CHARS = 24;
const SECRET_CHARS = 43;
const CHECKSUM_CHARS = 6;
// `\w` is a single table lookup, whereas character ranges compile to branches, which random input
// makes the CPU mispredict.
const TOKEN_BODY_PATTERN = /^[0-9a-f]{2}\w{71}$/;
const SESSION_ID_PATTERN = /^[0-9a-f]{2}[0-9A-Za-z]{22}$/;
const BASE62_ALPHABET = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
// Dividing a bigint is slow, so each division yields five digits.
const BASE62_POW_5 = 62n ** 5n;

/**
 * The parts of a well-formed token. Only the stored digest can show whether the token is genuine.
 */
export interface ParsedToken {
  readonly sessionId: string;
  readonly partition: number;
  /** The token's secret, which has 43 base62 characters. */
  readonly secret: string;
}

/**
 * The inputs from which a token's secret is derived, so that an idempotent retry gets the same
 * token.
 */
interface SecretDerivationInput {
  readonly key: string | Buffer;
  readonly nonce: Buffer;
}

/**
 * Parses a session token. Returns undefined if its format, partition or checksum is wrong, or if it
 * is a recovery token.
 */
export function parseToken(text: string): ParsedToken | undefined {
  return parseWithPrefix(TOKEN_PREFIX, text);
}

/** Parses a recovery token. Returns undefined if it is malformed or is a session token. */
export function parseRecoveryToken(text: string): ParsedToken | undefined {
  return parseWithPrefix(RECOVERY_TOKEN_PREFIX, text);
}

function parseWithPrefix(prefix: string, text: string): ParsedToken | undefined {
  const checksumStart = prefix.length + SESSION_ID_CHARS + SECRET_CHARS;
  if (text.length !== checksumStart + CHECKSUM_CHARS || !text.startsWith(prefix)) {
    return undefined;
  }
  if (!TOKEN_BODY_PATTERN.test(text.slice(prefix.length)) || text.includes("_", prefix.length)) {
    return undefined;
  }
  const sessionId = text.slice(prefix.length, prefix.length + SESSION_ID_CHARS);
  const partition = parsePartition(sessionId);
  if (
    partition === undefined ||
    checksum(text.slice(0, checksumStart)) !== text.slice(checksumStart)
  ) {
    return undefined;
  }
  return { sessionId, partition, secret: text.slice(checksumStart - SECRET_CHARS, checksumStart) };
}

/** Builds a session token from a session id and a 43-character secret. */
export function formatToken(sessionId: string, secret: string): string {
  return formatWithPrefix(TOKEN_PREFIX, sessionId, secret);
}

/** Builds a recovery token from a session id and a 43-character secret. */
export function formatRecoveryToken(sessionId: string, secret: string): string {
  return formatWithPrefix(RECOVERY_TOKEN_PREFIX, sessionId, secret);
}

/** SHA-256 over the token's characters, lower-case hex: the only form that is stored. */
export function tokenDigest(token: string): string {
  return hash("sha256", token, "hex");
}

export function mintSessionId(partition: number): string {
  return partition.toString(16).padStart(2, "0") + randomBase62(SESSION_ID_CHARS - 2);
}

/**
 * Returns the partition that a session id encodes, or undefined if the string is not a session id.
 */
export function parseSessionId(text: string): number | undefined {
  return SESSION_ID_PATTERN.test(text) ? parsePartition(text) : undefined;
}

const NONCE_BYTES = 32;
let unusedNonces: Buffer = Buffer.alloc(0);

/** Returns 32 random bytes that need not stay secret. They are drawn in bulk, which costs less. */
export function randomNonce(): Buffer {
  if (unusedNonces.length === 0) unusedNonces = randomBytes(128 * NONCE_BYTES);
  const nonce = unusedNonces.subarray(0, NONCE_BYTES);
  unusedNonces = unusedNonces.subarray(NONCE_BYTES);
  return nonce;
}

/** A secret from 32 random bytes. */
export function randomSecret(): string {
  return encodeSecret(randomBytes(32));
}

/** The secret of a session token: HMAC-SHA256(key, nonce). */
export function deriveSecret(source: SecretDerivationInput): string {
  return encodeSecret(createHmac("sha256", source.key).update(source.nonce).digest());
}

/** Derives the secret of the matching recovery token as HMAC-SHA256(key, nonce ‖ "r"). */
export function deriveRecoverySecret(source: SecretDerivationInput): string {
  const hmac = createHmac("sha256", source.key).update(source.nonce).update("r");
  return encodeSecret(hmac.digest());
}

/** 32 bytes as a big-endian number in base62, padded to 43 characters. */
export function encodeSecret(bytes: Buffer): string {
  let digits = "";
  for (
    let quotient = BigInt(`0x${bytes.toString("hex")}`);
    quotient > 0n;
    quotient /= BASE62_POW_5
  ) {
    digits = toBase62(Number(quotient % BASE62_POW_5), 5) + digits;
  }
  return digits.padStart(SECRET_CHARS, "0").slice(-SECRET_CHARS);
}

function parsePartition(sessionId: string): number | undefined {
  const partition = Number.parseInt(sessionId.slice(0, 2), 16);
  return partition < PARTITION_COUNT ? partition : undefined;
}

function formatWithPrefix(prefix: string, sessionId: string, secret: string): string {
  const body = prefix + sessionId + secret;
  return body + checksum(body);
}

export function checksum(body: string): string {
  return toBase62(crc32(body), CHECKSUM_CHARS);
}

function toBase62(value: number, width: number): string {
  // This runs for every parsed token, so it avoids bigint. A 32-bit value fits in a number.
  let digits = "";
  for (let quotient = value; quotient > 0; quotient = Math.floor(quotient / 62)) {
    digits = BASE62_ALPHABET.charAt(quotient % 62) + digits;
  }
  return digits.padStart(width, "0");
}
