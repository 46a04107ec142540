import {
  type DelegateSessionResponse,
  SessionState,
  ValidateSessionResponse,
} from "@coatcheck/proto";

import {
  millisToDuration,
  splitMillis,
  toWireEnd,
  toWireOutcome,
  toWireRevision,
} from "../../session/codec/convert.ts";
import type { ValidationOutcome } from "../../session/outcome.ts";
import type { Revision } from "../../session/revision.ts";
import type { SessionRecord } from "../../store/commands/session-record.ts";
import type { UpdateResult } from "../../store/commands/update-session.ts";
import type { ValidateReply } from "../../store/commands/validate-session.ts";
import { putVarint, varintBytes } from "./varint.ts";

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
  /** The remaining lifetime of the request's delegation token, and its key. */
  readonly verified?: { readonly validForMs: number; readonly key: string } | undefined;
  readonly tokenProof?: string | undefined;
}

const OUTCOME_VALID = toWireOutcome("valid");

// Tags of ValidateSessionResponse: field number shifted by three, and the wire type.
const TAG_OUTCOME = 0x08;
const TAG_SESSION = 0x12;
const TAG_AS_OF_REVISION = 0x1a;
const TAG_ISSUED_REVISION = 0x22;
const TAG_VALID_FOR = 0x2a;
const TAG_TOKEN_SUPERSEDED = 0x30;
const TAG_AUTHENTICATION_AGE = 0x3a;
const TAG_CACHEABLE = 0x40;
const TAG_MAX_STALENESS = 0x4a;
const TAG_BINDING_WARNINGS = 0x5a;
const TAG_TOKEN_FAMILY = 0x62;
const TAG_DELEGATION_VALID_FOR = 0x72;
const TAG_TOUCH_DUE_IN = 0x7a;
const TAG_DELEGATION_KEY = 0x82;
const TAG_TOKEN_PROOF = 0x8a;

// Tags of Session.
const TAG_SESSION_STATE = 0x20;
const TAG_CREATED_AT = 0x2a;
const TAG_LAST_SEEN_AT = 0x3a;
const TAG_IDLE_EXPIRES_AT = 0x42;
const TAG_ABSOLUTE_EXPIRES_AT = 0x4a;
const TAG_UPDATED_AT = 0x52;
const TAG_VERSION = 0x58;

// Tags of Timestamp and Duration.
const TAG_SECONDS = 0x08;
const TAG_NANOS = 0x10;

// Tags of Revision.
const TAG_PARTITION = 0x08;
const TAG_GENERATION = 0x10;
const TAG_SEQUENCE = 0x18;

/**
 * The buffer size for all fields except the stored session data. 5 timestamps of at most 19 bytes,
 * state and version, 3 revisions of at most 24, 5 durations, 3 scalars and 3 warnings of at most 12
 * bytes total less than 420. A delegation key or a proof adds at most 76.
 */
const SCRATCH_BUFFER_BYTES = 512;

/** Encodes the store's result as a `ValidateSessionResponse`. */
export function encodeValidateReply(reply: ValidateReply, caching: CachingOptions): Buffer {
  return reply.outcome === "valid" && reply.record !== undefined
    ? assembleValidResponse(reply, reply.record, caching)
    : encode(baseResponse(reply, caching.maxStalenessMs));
}

/** Adds `delegations` to an encoded response. Protobuf merges concatenated messages. */
export function withDelegations(response: Buffer, delegations: DelegateSessionResponse[]): Buffer {
  return Buffer.concat([response, encode({ ...ValidateSessionResponse.create(), delegations })]);
}

/**
 * Encodes the response for a followed session. It omits the session and is never cacheable, because
 * the request presented no token.
 */
export function encodeFollowedSessionReply(reply: ValidateReply, maxStalenessMs: number): Buffer {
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

/** Returns the store's result for a validation just after an update, if its token is the current one. */
export function replyAfterUpdate({
  record,
  revision,
  currentToken,
}: Extract<UpdateResult, { kind: "updated" }>): ValidateReply | undefined {
  return (
    currentToken && {
      ...currentToken,
      outcome: "valid",
      asOf: revision,
      record,
      graceLeftMs: undefined,
      end: undefined,
      bindingWarnings: [],
    }
  );
}

/** Builds the validation that an update's response carries, if any (P-125). It has no session. */
export function validationAfterUpdate(
  { record, revision, currentToken }: Extract<UpdateResult, { kind: "updated" }>,
  caching: { readonly maxStalenessMs: number; readonly allowsCaching: boolean },
): ValidateSessionResponse | undefined {
  if (currentToken === undefined) return undefined;
  const { authenticatedAtMs, tokenFamily } = currentToken;
  return {
    outcome: OUTCOME_VALID,
    session: undefined,
    asOf: toWireRevision(revision),
    issued: toWireRevision(record.issued),
    validFor: millisToDuration(validForMs(record, undefined)),
    superseded: false,
    authenticationAge:
      authenticatedAtMs === undefined
        ? undefined
        : millisToDuration(Math.max(0, record.nowMs - authenticatedAtMs)),
    cacheable: caching.allowsCaching,
    maxStaleness: millisToDuration(caching.maxStalenessMs),
    ended: undefined,
    bindingWarnings: [],
    tokenFamily: tokenFamily && toWireRevision(tokenFamily),
    recoverableFor: undefined,
    touchDueIn: millisToDuration(currentToken.touchDueInMs),
    delegationValidFor: undefined,
    delegationKey: undefined,
    tokenProof: undefined,
    delegations: [],
  };
}

/** Encodes the response to a token that is rejected without a store lookup. */
export function encodeRejection(outcome: ValidationOutcome, maxStalenessMs: number): Buffer {
  const response = ValidateSessionResponse.create({
    outcome: toWireOutcome(outcome),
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

function assembleValidResponse(
  reply: ValidateReply,
  record: SessionRecord,
  caching: CachingOptions,
): Buffer {
  const writer = scratch;
  writer.reset();
  writeRecordFields(record);
  const recordLength = writer.offset;
  writeFieldsAfterSession(reply, record, caching);
  const suffixLength = writer.offset - recordLength;

  const sessionLength = record.data.length + recordLength;
  const prefixLength = 3 + varintBytes(sessionLength);
  const response = Buffer.allocUnsafe(prefixLength + sessionLength + suffixLength);
  response[0] = TAG_OUTCOME;
  response[1] = OUTCOME_VALID;
  response[2] = TAG_SESSION;
  putVarint(response, 3, sessionLength);
  record.data.copy(response, prefixLength);
  writer.bytes.copy(response, prefixLength + record.data.length, 0, recordLength + suffixLength);
  return response;
}

function writeRecordFields(record: SessionRecord): void {
  scratch.writeVarint(TAG_SESSION_STATE, SessionState.ACTIVE);
  scratch.writeTime(TAG_CREATED_AT, record.createdAtMs);
  scratch.writeTime(TAG_LAST_SEEN_AT, record.lastSeenAtMs);
  if (record.idleTimeoutMs !== 0) {
    scratch.writeTime(TAG_IDLE_EXPIRES_AT, record.lastSeenAtMs + record.idleTimeoutMs);
  }
  scratch.writeTime(TAG_ABSOLUTE_EXPIRES_AT, record.absoluteDeadlineMs);
  scratch.writeTime(TAG_UPDATED_AT, record.updatedAtMs);
  scratch.writeVarint(TAG_VERSION, record.version);
}

function writeFieldsAfterSession(
  reply: ValidateReply,
  record: SessionRecord,
  caching: CachingOptions,
): void {
  scratch.writeRevision(TAG_AS_OF_REVISION, reply.asOf);
  scratch.writeRevision(TAG_ISSUED_REVISION, record.issued);
  scratch.writeTime(TAG_VALID_FOR, validForMs(record, reply.graceLeftMs));
  if (reply.graceLeftMs !== undefined) {
    scratch.writeVarint(TAG_TOKEN_SUPERSEDED, 1);
  }
  if (reply.authenticatedAtMs !== undefined) {
    // The issuer's clock may be ahead by as much skew as CreateSession allows.
    scratch.writeTime(TAG_AUTHENTICATION_AGE, Math.max(0, record.nowMs - reply.authenticatedAtMs));
  }
  if (caching.cacheable) {
    scratch.writeVarint(TAG_CACHEABLE, 1);
  }
  scratch.writeTime(TAG_MAX_STALENESS, caching.maxStalenessMs);
  for (const field of reply.bindingWarnings) {
    scratch.writeString(TAG_BINDING_WARNINGS, field);
  }
  if (reply.tokenFamily !== undefined) scratch.writeRevision(TAG_TOKEN_FAMILY, reply.tokenFamily);
  const { verified, tokenProof } = caching;
  if (verified !== undefined) scratch.writeTime(TAG_DELEGATION_VALID_FOR, verified.validForMs);
  scratch.writeTime(TAG_TOUCH_DUE_IN, reply.touchDueInMs);
  if (verified !== undefined) scratch.writeString(TAG_DELEGATION_KEY, verified.key);
  if (tokenProof !== undefined) scratch.writeString(TAG_TOKEN_PROOF, tokenProof);
}

/** Writes small fields into a shared buffer, which is overwritten for the next response. */
class ScratchWriter {
  readonly bytes = Buffer.alloc(SCRATCH_BUFFER_BYTES);
  offset = 0;

  reset(): void {
    this.offset = 0;
  }

  writeVarint(tag: number, value: number): void {
    this.bytes[this.offset] = tag;
    this.offset = putVarint(this.bytes, this.offset + 1, value);
  }

  /** Writes a Timestamp or a Duration. Both consist of seconds and nanoseconds. */
  writeTime(tag: number, millis: number): void {
    const lengthOffset = this.#beginField(tag);
    const { seconds, nanos } = splitMillis(millis);
    if (seconds !== 0) this.writeVarint(TAG_SECONDS, seconds);
    if (nanos !== 0) this.writeVarint(TAG_NANOS, nanos);
    this.#endField(lengthOffset);
  }

  writeRevision(tag: number, revision: Revision): void {
    const lengthOffset = this.#beginField(tag);
    if (revision.partition !== 0) this.writeVarint(TAG_PARTITION, revision.partition);
    if (revision.generation !== 0) this.writeVarint(TAG_GENERATION, revision.generation);
    if (revision.sequence !== 0) this.writeVarint(TAG_SEQUENCE, revision.sequence);
    this.#endField(lengthOffset);
  }

  /** Writes an ASCII string that is shorter than 128 bytes. */
  writeString(tag: number, value: string): void {
    const lengthOffset = this.#beginField(tag);
    this.offset += this.bytes.write(value, this.offset, "latin1");
    this.#endField(lengthOffset);
  }

  // Every message written here is below 128 bytes, so its length is one byte.
  #beginField(tag: number): number {
    this.offset = putVarint(this.bytes, this.offset, tag) + 1;
    return this.offset - 1;
  }

  #endField(lengthOffset: number): void {
    this.bytes[lengthOffset] = this.offset - lengthOffset - 1;
  }
}

const scratch = new ScratchWriter();
