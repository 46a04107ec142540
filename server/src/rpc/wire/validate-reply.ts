import { SessionState, ValidateSessionResponse } from "@coatcheck/proto";

import {
  millisToDuration,
  splitMillis,
  toWireEnd,
  toWireOutcome,
  toWireRevision,
} from "../../session/codec/convert.js";
import type { Revision } from "../../session/revision.js";
import type { SessionRecord } from "../../store/commands/session-record.js";
import type { ValidateReply } from "../../store/commands/validate-session.js";
import { putVarint, varintBytes } from "./varint.js";

/*
 * Encodes the response to a validation.
 *
 * Decoding a stored session and encoding it again unchanged would be more than half of a
 * validation's cost. The store therefore holds the session data (`data`) in wire format, and the
 * response is assembled by copying: the tag and length of field 2, the stored bytes, and then,
 * still inside field 2, the few fields that a touch changes. Protobuf merges repeated occurrences
 * in order, so the client decodes one session. This was measured at 1.3 to 2.0 times the
 * throughput.
 *
 * Only VALID responses are assembled this way. The others are rare, carry no session and use the
 * generated encoder. The tests check that both ways decode to the same message.
 */

interface CachingOptions {
  /** The staleness bound L, in ms. */
  readonly maxStalenessMs: number;
  /**
   * True if the client may cache the response. It may not if the request had an audience, a binding
   * or requirements, because the result then applies to that request only (S-18).
   */
  readonly cacheable: boolean;
}

const OUTCOME_VALID = toWireOutcome("valid");

// Tags of ValidateSessionResponse: field number shifted by three, and the wire type.
const TAG_OUTCOME = 0x08;
const TAG_SESSION = 0x12;
const TAG_AS_OF = 0x1a;
const TAG_ISSUED = 0x22;
const TAG_VALID_FOR = 0x2a;
const TAG_SUPERSEDED = 0x30;
const TAG_AUTHENTICATION_AGE = 0x3a;
const TAG_CACHEABLE = 0x40;
const TAG_MAX_STALENESS = 0x4a;
const TAG_BINDING_WARNINGS = 0x5a;
const TAG_TOKEN_FAMILY = 0x62;

// Tags of Session.
const TAG_STATE = 0x20;
const TAG_CREATED_AT = 0x2a;
const TAG_LAST_SEEN_AT = 0x3a;
const TAG_IDLE_EXPIRES_AT = 0x42;
const TAG_ABSOLUTE_EXPIRES_AT = 0x4a;
const TAG_UPDATED_AT = 0x52;
const TAG_VERSION = 0x58;

// Tags inside Timestamp, Duration and Revision, which have the same field layout.
const TAG_FIELD_1 = 0x08;
const TAG_FIELD_2 = 0x10;
const TAG_FIELD_3 = 0x18;

/**
 * The buffer size for all fields except the stored session data. 5 timestamps of at most 19 bytes,
 * state and version, 3 revisions of at most 24, 3 durations, 3 scalars and 3 warnings of at most 12
 * bytes total less than 375.
 */
const SCRATCH_BYTES = 512;

/** Encodes the store's result as a `ValidateSessionResponse`. */
export function encodeValidateReply(reply: ValidateReply, caching: CachingOptions): Buffer {
  return reply.outcome === "valid" && reply.record !== undefined
    ? spliceValid(reply, reply.record, caching)
    : encode(baseResponse(reply, caching.maxStalenessMs));
}

/**
 * Encodes the response for a followed session. It omits the session and is never cacheable, because
 * the request presented no token.
 */
export function encodeFollowedReply(reply: ValidateReply, maxStalenessMs: number): Buffer {
  const { record, tokenFamily, recoverableForMs } = reply;
  const response = {
    ...baseResponse(reply, maxStalenessMs),
    recoverableFor: recoverableForMs === undefined ? undefined : millisToDuration(recoverableForMs),
    ...(record && {
      issued: toWireRevision(record.issued),
      validFor: millisToDuration(validForMs(record, reply.graceLeftMs)),
      tokenFamily: tokenFamily && toWireRevision(tokenFamily),
      bindingWarnings: [...reply.bindingWarnings],
    }),
  };
  return encode(response);
}

/** Encodes the response to a malformed token, which needs no store lookup. */
export function encodeMalformedReply(maxStalenessMs: number): Buffer {
  const response = ValidateSessionResponse.create({
    outcome: toWireOutcome("malformed"),
    maxStaleness: millisToDuration(maxStalenessMs),
  });
  return encode(response);
}

/** Returns how long the result stays true if the session does not change, in ms. */
export function validForMs(record: SessionRecord, graceLeftMs: number | undefined): number {
  const idleLeftMs =
    record.idleTimeoutMs === 0
      ? Infinity
      : record.lastSeenAtMs + record.idleTimeoutMs - record.nowMs;
  const absoluteLeftMs = record.absoluteDeadlineMs - record.nowMs;
  return Math.max(0, Math.min(idleLeftMs, absoluteLeftMs, graceLeftMs ?? Infinity));
}

/** Builds a response without a session: the outcome, how the session ended and caching terms. */
function baseResponse(reply: ValidateReply, maxStalenessMs: number): ValidateSessionResponse {
  return ValidateSessionResponse.create({
    outcome: toWireOutcome(reply.outcome),
    asOf: toWireRevision(reply.asOf),
    ended: reply.end === undefined ? undefined : toWireEnd(reply.end),
    maxStaleness: millisToDuration(maxStalenessMs),
  });
}

function encode(response: ValidateSessionResponse): Buffer {
  return Buffer.from(ValidateSessionResponse.encode(response).finish());
}

function spliceValid(reply: ValidateReply, record: SessionRecord, caching: CachingOptions): Buffer {
  const writer = scratch;
  writer.reset();
  writeRecordFields(record);
  const recordBytes = writer.offset;
  writeTail(reply, record, caching);
  const tailBytes = writer.offset - recordBytes;

  const sessionBytes = record.data.length + recordBytes;
  const headBytes = 3 + varintBytes(sessionBytes);
  const out = Buffer.allocUnsafe(headBytes + sessionBytes + tailBytes);
  out[0] = TAG_OUTCOME;
  out[1] = OUTCOME_VALID;
  out[2] = TAG_SESSION;
  putVarint(out, 3, sessionBytes);
  record.data.copy(out, headBytes);
  writer.bytes.copy(out, headBytes + record.data.length, 0, recordBytes + tailBytes);
  return out;
}

function writeRecordFields(record: SessionRecord): void {
  scratch.varint(TAG_STATE, SessionState.ACTIVE);
  scratch.millis(TAG_CREATED_AT, record.createdAtMs);
  scratch.millis(TAG_LAST_SEEN_AT, record.lastSeenAtMs);
  if (record.idleTimeoutMs !== 0) {
    scratch.millis(TAG_IDLE_EXPIRES_AT, record.lastSeenAtMs + record.idleTimeoutMs);
  }
  scratch.millis(TAG_ABSOLUTE_EXPIRES_AT, record.absoluteDeadlineMs);
  scratch.millis(TAG_UPDATED_AT, record.updatedAtMs);
  scratch.varint(TAG_VERSION, record.version);
}

function writeTail(reply: ValidateReply, record: SessionRecord, caching: CachingOptions): void {
  scratch.revision(TAG_AS_OF, reply.asOf);
  scratch.revision(TAG_ISSUED, record.issued);
  scratch.millis(TAG_VALID_FOR, validForMs(record, reply.graceLeftMs));
  if (reply.graceLeftMs !== undefined) {
    scratch.varint(TAG_SUPERSEDED, 1);
  }
  if (reply.authenticatedAtMs !== undefined) {
    // The issuer's clock may be ahead by as much skew as CreateSession allows.
    scratch.millis(TAG_AUTHENTICATION_AGE, Math.max(0, record.nowMs - reply.authenticatedAtMs));
  }
  if (caching.cacheable) {
    scratch.varint(TAG_CACHEABLE, 1);
  }
  scratch.millis(TAG_MAX_STALENESS, caching.maxStalenessMs);
  for (const field of reply.bindingWarnings) {
    scratch.text(TAG_BINDING_WARNINGS, field);
  }
  if (reply.tokenFamily !== undefined) scratch.revision(TAG_TOKEN_FAMILY, reply.tokenFamily);
}

/** Writes small fields into a shared buffer, which is overwritten for the next response. */
class ScratchWriter {
  readonly bytes = Buffer.alloc(SCRATCH_BYTES);
  offset = 0;

  reset(): void {
    this.offset = 0;
  }

  varint(tag: number, value: number): void {
    this.bytes[this.offset] = tag;
    this.offset = putVarint(this.bytes, this.offset + 1, value);
  }

  /** Writes a Timestamp or a Duration. Both consist of seconds and nanoseconds. */
  millis(tag: number, millis: number): void {
    const lengthAt = this.#open(tag);
    const { seconds, nanos } = splitMillis(millis);
    if (seconds !== 0) this.varint(TAG_FIELD_1, seconds);
    if (nanos !== 0) this.varint(TAG_FIELD_2, nanos);
    this.#close(lengthAt);
  }

  revision(tag: number, revision: Revision): void {
    const lengthAt = this.#open(tag);
    if (revision.partition !== 0) this.varint(TAG_FIELD_1, revision.partition);
    if (revision.generation !== 0) this.varint(TAG_FIELD_2, revision.generation);
    if (revision.sequence !== 0) this.varint(TAG_FIELD_3, revision.sequence);
    this.#close(lengthAt);
  }

  /** Writes an ASCII string that is shorter than 128 bytes. */
  text(tag: number, value: string): void {
    const lengthAt = this.#open(tag);
    this.offset += this.bytes.write(value, this.offset, "latin1");
    this.#close(lengthAt);
  }

  // Every message written here is below 128 bytes, so its length is one byte.
  #open(tag: number): number {
    this.bytes[this.offset] = tag;
    this.offset += 2;
    return this.offset - 1;
  }

  #close(lengthAt: number): void {
    this.bytes[lengthAt] = this.offset - lengthAt - 1;
  }
}

const scratch = new ScratchWriter();
