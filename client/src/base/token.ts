import * as crypto from "node:crypto";
import { crc32 } from "node:zlib";

import { wrongValue } from "./invalid-argument.ts";

const TOKEN_PREFIX = "cc1_";
const RECOVERY_TOKEN_PREFIX = "ccr1_";
export const DELEGATION_PREFIX = "ccd1_";
const DELEGATION_LENGTH_MAX = 1_600;
const SESSION_ID_START = TOKEN_PREFIX.length;
const SESSION_ID_LENGTH = 24;
const SECRET_LENGTH = 43;
const CHECKSUM_LENGTH = 6;
const TOKEN_LENGTH = SESSION_ID_START + SESSION_ID_LENGTH + SECRET_LENGTH + CHECKSUM_LENGTH;

const SESSION_ID_SHAPE = /^0[0-9a-f][0-9A-Za-z]{22}$/;
const BASE62 = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
const IS_BASE62_BY_CHAR_CODE = Array.from({ length: 128 }, (_, charCode) =>
  BASE62.includes(String.fromCharCode(charCode)),
);
const PARTITION_DIGITS = "0123456789abcdef";
/** The ASCII codes of the range boundaries in the base62 alphabet, `0-9A-Za-z`. */
const [ZERO, NINE, UPPER_A, UPPER_Z, LOWER_A] = [0x30, 0x39, 0x41, 0x5a, 0x61];

/** The text that is shown instead of a token. */
const REDACTED = "cc1_…[redacted]";

/**
 * A secret token that prints as `cc1_…[redacted]`, so that it cannot leak through a log line, JSON
 * or `util.inspect`. Call `reveal()` to get the secret.
 */
export class Token {
  readonly #secret: string;

  /** Wraps a token string. Throws an {@link InvalidArgumentError} if `secret` is not a string. */
  constructor(secret: string) {
    if (typeof secret !== "string") throw wrongValue("secret", "a string", secret);
    this.#secret = secret;
  }

  /**
   * Returns the secret of a `Token`, a string unchanged, and `undefined` for any other value. It
   * recognizes a `Token` by a private field, so passing an untrusted object cannot run that
   * object's getters.
   */
  static charactersOf(given: unknown): string | undefined {
    if (typeof given === "string") return given;
    const isToken = typeof given === "object" && given !== null && #secret in given;
    return isToken ? given.#secret : undefined;
  }

  /**
   * Returns the secret token string. Give it only to the session's user, for example in a cookie.
   */
  reveal(): string {
    return this.#secret;
  }

  /** Returns a redacted placeholder, so that string conversion never exposes the secret. */
  toString(): string {
    return REDACTED;
  }

  /** Returns a redacted placeholder, so that `JSON.stringify` never exposes the secret. */
  toJSON(): string {
    return REDACTED;
  }

  /** Returns a redacted placeholder, so that `console.log` never exposes the secret. */
  [Symbol.for("nodejs.util.inspect.custom")](): string {
    return REDACTED;
  }
}

/** A token, either as a plain string or as a {@link Token}. */
export type TokenLike = string | Token;

/**
 * Extracts the session id from a token without a network call. Returns `undefined` if the token's
 * format, partition or checksum is wrong. It does not check that the session is valid.
 */
export function sessionIdOf(token: string): string | undefined {
  const sessionIdSlice = sliceSessionId(token);
  return sessionIdSlice === undefined ? undefined : copyString(sessionIdSlice);
}

/**
 * Like `sessionIdOf`, but returns a slice that shares the token's memory. Use it only for lookups:
 * storing it would keep the token in the heap.
 */
export function sliceSessionId(token: string): string | undefined {
  if (!hasTokenShape(token) || !hasValidChecksum(token)) return undefined;
  return token.slice(SESSION_ID_START, SESSION_ID_START + SESSION_ID_LENGTH);
}

/**
 * Extracts the session id from a recovery token; undefined if its length, prefix or id is
 * malformed. The authority checks the rest of the token.
 */
export function sessionIdOfRecoveryToken(recoveryToken: string): string | undefined {
  const expectedLength = TOKEN_LENGTH - TOKEN_PREFIX.length + RECOVERY_TOKEN_PREFIX.length;
  if (recoveryToken.length !== expectedLength || !recoveryToken.startsWith(RECOVERY_TOKEN_PREFIX))
    return undefined;
  return sessionIdAfter(RECOVERY_TOKEN_PREFIX, recoveryToken);
}

/** True if a string has the prefix and a possible length of a delegation token. */
export function isDelegationToken(text: string): boolean {
  const { length } = text;
  return (
    length > TOKEN_LENGTH && length <= DELEGATION_LENGTH_MAX && text.startsWith(DELEGATION_PREFIX)
  );
}

/** Extracts the session id from a delegation token; undefined if its format or checksum is wrong. */
export function sessionIdOfDelegation(token: string): string | undefined {
  const isWellFormed = isDelegationToken(token) && hasValidChecksum(token);
  return isWellFormed ? sessionIdAfter(DELEGATION_PREFIX, token) : undefined;
}

function sessionIdAfter(prefix: string, token: string): string | undefined {
  const sessionId = copyString(token.slice(prefix.length, prefix.length + SESSION_ID_LENGTH));
  return isSessionId(sessionId) ? sessionId : undefined;
}

/** True if a string has the length, alphabet and partition prefix of a session id. */
export function isSessionId(text: string): boolean {
  return SESSION_ID_SHAPE.test(text);
}

/**
 * Returns a token's SHA-256 digest in lower-case hex. The digest identifies the token but cannot be
 * used in its place. The authority stores the same digest, and the SDK uses it to report activity.
 *
 * Digests need no constant-time comparison, because timing can only reveal something about the
 * digest, not about the token.
 */
export function tokenDigest(token: string): string {
  return crypto.hash("sha256", token, "hex");
}

/**
 * Computes a token's digest in the form that the cache stores: one character per byte, which is
 * faster to produce than hex and half as long. Returns undefined if the length is not a token's.
 */
export function binaryTokenDigest(token: string, isDelegated = false): string | undefined {
  return isDelegated || token.length === TOKEN_LENGTH
    ? crypto.hash("sha256", token, "binary")
    : undefined;
}

/** Converts a digest from the cache's binary form to the hex form of `tokenDigest`. */
export function toHexDigest(digest: string): string {
  return Buffer.from(digest, "binary").toString("hex");
}

// This is a loop because V8 retains the last string that a regular expression matched, which would
// keep a token in the heap (S-20).
function hasTokenShape(token: string): boolean {
  if (token.length !== TOKEN_LENGTH || !token.startsWith(`${TOKEN_PREFIX}0`)) return false;
  if (!PARTITION_DIGITS.includes(token.charAt(SESSION_ID_START + 1))) return false;
  for (let index = SESSION_ID_START; index < TOKEN_LENGTH; index += 1) {
    if (IS_BASE62_BY_CHAR_CODE[token.charCodeAt(index)] !== true) return false;
  }
  return true;
}

/** Checks the checksum in a token's last six characters. */
function hasValidChecksum(token: string): boolean {
  const start = token.length - CHECKSUM_LENGTH;
  let checksum = 0;
  for (let index = start; index < token.length; index += 1) {
    checksum = checksum * 62 + base62DigitValue(token.charCodeAt(index));
  }
  return checksum === crc32(token.slice(0, start));
}

function base62DigitValue(charCode: number): number {
  if (charCode <= NINE) return charCode - ZERO;
  return charCode <= UPPER_Z ? charCode - UPPER_A + 10 : charCode - LOWER_A + 36;
}

/**
 * Copies a string so that it shares no memory with the original. A slice keeps its whole parent
 * string alive, so a session id sliced from a token and stored as a key would keep the token in the
 * heap (S-20).
 */
export function copyString(text: string): string {
  return Buffer.from(text, "latin1").toString("latin1");
}
