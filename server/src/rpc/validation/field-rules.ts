import type { Duration, Revision, Timestamp } from "@coatcheck/proto";

import { RpcError } from "../../calls/status.ts";
import { floorMillis } from "../../session/codec/convert.ts";
import { PARTITION_COUNT } from "../../session/partition.ts";
import { parseSessionId } from "../../session/token.ts";

/*
 * The types and building blocks of request validation. The rules of each message are in the other
 * files of this folder.
 *
 * A rule names its field as the .proto file does and describes its constraint in words. The error
 * contains both, plus the size or number found. It never contains text from the request, which may
 * be a secret. A numeric limit is also stored as a number, from which the tests generate values at
 * and beyond the limit, so that no such rule goes untested (S-43).
 */

/** A rule's numeric limit, from which the tests generate boundary values. */
interface RuleLimit {
  readonly kind: "bytes" | "items" | "value";
  readonly min: number;
  readonly max: number;
}

/** One constraint on one field of a message. */
export interface FieldRule<Message> {
  /** The field's name in the .proto file. Nested fields are joined with dots. */
  readonly field: string;
  /** The constraint, in words that fit after "must be". */
  readonly constraint: string;
  readonly limit: RuleLimit | undefined;
  readonly isSatisfied: (message: Message) => boolean;
  /**
   * Describes what was found and what to do, in words that fit after "but". It is called only if
   * the rule is violated. It may report sizes, counts and numbers, but never text from the request.
   */
  readonly detail: ((message: Message) => string) | undefined;
}

/** All rules of a message. The error reports the first one that is violated. */
export type RuleTable<Message> = readonly FieldRule<Message>[];

/** The types that are validated as a single value. Other messages need rules for each field. */
type LeafValue =
  | string
  | number
  | bigint
  | boolean
  | Buffer
  | readonly unknown[]
  | ReadonlyMap<unknown, unknown>
  | Duration
  | Timestamp
  | Revision;

/** The rules of a oneof: those of each case under its name, and the common ones under "any". */
type CasesOf<Value extends { readonly $case: string }, Message> = Readonly<
  Record<Value["$case"] | "any", RuleTable<Message>>
>;

// The brackets stop the conditional type from distributing over the cases of a oneof.
type RulesOf<Value, Message> = [Value] extends [LeafValue]
  ? RuleTable<Message>
  : [Value] extends [{ readonly $case: string }]
    ? CasesOf<Value, Message>
    : FieldsOf<Value, Message>;

/**
 * The rules of each field of a message, keyed by field name. A new protobuf field does not compile
 * until it has an entry. A field that needs no rule gets an empty list and a comment that explains
 * why.
 */
export type FieldsOf<Value, Message = Value> = {
  readonly [Field in keyof Value]-?: RulesOf<NonNullable<Value[Field]>, Message>;
};

/** The allowed size of a string. */
interface TextBounds {
  /** The maximum size in UTF-8 bytes. */
  readonly bytesMax: number;
  readonly bytesMin?: number;
}

/** How far a caller's clock may be ahead before its timestamps count as future, in ms. */
export const CLOCK_SKEW_MS = 60_000;

// Control characters in an identifier could forge log lines (S-45). U+FFFD is rejected because it
// replaces invalid UTF-8, so two different identifiers could decode to the same string (INC-05).
const UNPRINTABLE = /[\u0000-\u001f\u007f-\u009f\ufffd]/u;
const PRINTABLE_ASCII = /^[\u0020-\u007e]*$/;
const AMR_METHOD = /^[A-Za-z0-9_.:-]{1,32}$/;
/** The maximum of a protobuf Duration in seconds, which is 10,000 years. */
const DURATION_SECONDS_MAX = 315_576_000_000n;
/** The maximum of a protobuf Timestamp, in seconds. */
const TIMESTAMP_SECONDS_MAX = 253_402_300_799n;
const SAFE_INTEGERS = 2n ** 53n;
const CORRECT_IT = "correct the request before retrying";

/** The format of a session id, in words. */
export const SESSION_ID_FORMAT = "24 letters and digits, starting with 00 to 0f";

/** Builds a message's rule table: the rules of each field in order, then the cross-field rules. */
export function rulesOf<Message>(
  fields: FieldsOf<Message>,
  crossFieldRules: RuleTable<Message> = [],
): RuleTable<Message> {
  return [...flatten<Message>(fields), ...crossFieldRules];
}

function flatten<Message>(rules: object): RuleTable<Message> {
  return Object.values(rules).flatMap((entry: RuleTable<Message> | object) =>
    isTable<Message>(entry) ? entry : flatten<Message>(entry),
  );
}

function isTable<Message>(entry: RuleTable<Message> | object): entry is RuleTable<Message> {
  return Array.isArray(entry);
}

/** Throws INVALID_ARGUMENT for the first rule that does not hold. */
export function enforceRules<Message>(table: RuleTable<Message>, message: Message): void {
  const violation = findViolation(table, message);
  if (violation !== undefined) {
    throw invalidField(violation.field, violation.constraint, violation.detail?.(message));
  }
}

/** The first rule that does not hold, if any. */
export function findViolation<Message>(
  table: RuleTable<Message>,
  message: Message,
): FieldRule<Message> | undefined {
  return table.find((rule) => !rule.isSatisfied(message));
}

/**
 * Creates the INVALID_ARGUMENT error for a field. `constraint` follows "must be" and `detail`
 * follows "but". None of the arguments may quote text from the request.
 */
export function invalidField(field: string, constraint: string, detail?: string): RpcError {
  const rest = detail === undefined ? `; ${CORRECT_IT}` : `, but ${detail}`;
  const message = `Invalid field "${field}": it must be ${constraint}${rest}`;
  return new RpcError("INVALID_FIELD", message, { metadata: { field, bound: constraint } });
}

/** The maximum length of a page token that holds only numbers and a session id. */
const PAGE_TOKEN_CHARS_MAX = 96;

/** Decodes a short base64url page token. Returns an empty string if it is too long. */
export function decodePageToken(text: string): string {
  if (text.length > PAGE_TOKEN_CHARS_MAX) return "";
  return Buffer.from(text, "base64url").toString("latin1");
}

export function invalidPageToken(): RpcError {
  return invalidField("page_token", "empty or the next_page_token of the previous response");
}

/** Returns a copy of a rule whose error also reports what was found. */
export function withDetail<Message>(
  rule: FieldRule<Message>,
  detail: (message: Message) => string,
): FieldRule<Message> {
  return { ...rule, detail };
}

/** Describes a value of the wrong size, for a rule's finding. */
export function sizeDetail(bytes: number): string {
  return `it has ${countBytes(bytes)}; ${CORRECT_IT}`;
}

/** Describes the first string of a list that is empty or too long, by its index and size. */
export function entryDetail(entries: readonly string[], bytesMax: number): string {
  const sizes = entries.map(utf8Bytes);
  const index = sizes.findIndex((bytes) => bytes === 0 || bytes > bytesMax);
  return `the entry at index ${index} has ${countBytes(sizes[index] ?? 0)}; correct or remove it`;
}

/** Requires a string within the size limits and without control characters. */
export function identifier<Message>(
  field: string,
  read: (message: Message) => string,
  bounds: TextBounds,
): FieldRule<Message> {
  const size = freeText(field, read, bounds);
  return {
    ...size,
    constraint: `${size.constraint} of UTF-8 without control characters`,
    isSatisfied: (message) => size.isSatisfied(message) && !UNPRINTABLE.test(read(message)),
    detail: (message) =>
      size.isSatisfied(message)
        ? "it contains control characters or invalid UTF-8; remove them"
        : textDetail(read(message), bounds.bytesMax),
  };
}

/** Requires an idempotency key of at most 64 printable ASCII characters. It may be empty. */
export function requestId<Message>(read: (message: Message) => string): FieldRule<Message> {
  const size = freeText("request_id", read, { bytesMax: 64 });
  return {
    ...size,
    constraint: "at most 64 printable ASCII characters",
    isSatisfied: (message) => read(message).length <= 64 && PRINTABLE_ASCII.test(read(message)),
    detail: (message) =>
      PRINTABLE_ASCII.test(read(message))
        ? textDetail(read(message), 64)
        : "it contains other characters; remove them",
  };
}

/** Requires a list of at most `max` items. */
export function itemCount<Message>(
  field: string,
  read: (message: Message) => readonly unknown[],
  max: number,
): FieldRule<Message> {
  return {
    field,
    constraint: `a list of at most ${max} items`,
    limit: { kind: "items", min: 0, max },
    isSatisfied: (message) => read(message).length <= max,
    detail: (message) => `it has ${read(message).length}; send fewer in one request`,
  };
}

/** Requires a number within an inclusive range. */
export function inRange<Message>(
  field: string,
  read: (message: Message) => number,
  range: { readonly min: number; readonly max: number },
): FieldRule<Message> {
  return {
    field,
    constraint: `from ${range.min} to ${range.max}`,
    limit: { kind: "value", ...range },
    isSatisfied: (message) => read(message) >= range.min && read(message) <= range.max,
    detail: (message) => `it is ${read(message)}; ${CORRECT_IT}`,
  };
}

/** Requires a known enum value. An unknown number is rejected rather than given a default. */
export function knownEnum<Message>(
  field: string,
  read: (message: Message) => number,
  known: Readonly<Record<string, number>>,
): FieldRule<Message> {
  const values = Object.entries(known).filter(([, number]) => number >= 0);
  const numbers = new Set(values.map(([, number]) => number));
  const constraint = `one of ${values.map(([name]) => name).join(", ")}`;
  return withDetail(
    mustBe(field, constraint, (message) => numbers.has(read(message))),
    (message) => `it is the number ${read(message)}; ${CORRECT_IT}`,
  );
}

/** Creates a rule from an arbitrary predicate. */
export function mustBe<Message>(
  field: string,
  constraint: string,
  isSatisfied: (message: Message) => boolean,
): FieldRule<Message> {
  return { field, constraint, limit: undefined, isSatisfied, detail: undefined };
}

/** Requires a duration, if set, to be valid and not negative. */
export function duration<Message>(
  field: string,
  read: (message: Message) => Duration | undefined,
): FieldRule<Message> {
  return mustBe(field, "a valid duration from 0 to 10,000 years", (message) => {
    const value = read(message);
    return (
      value === undefined ||
      (isNanos(value.nanos) && value.seconds >= 0n && value.seconds <= DURATION_SECONDS_MAX)
    );
  });
}

/** Requires a timestamp, if set, to be valid, not before 1970 and not in the future. */
export function pastInstant<Message>(
  field: string,
  read: (message: Message) => Timestamp | undefined,
  nowMs: () => number,
): FieldRule<Message> {
  const constraint = `a time from 1970 to at most ${CLOCK_SKEW_MS / 1000} s after the authority's clock`;
  return mustBe(field, constraint, (message) => {
    const value = read(message);
    if (value === undefined) return true;
    const latest = BigInt(Math.floor((nowMs() + CLOCK_SKEW_MS) / 1000));
    return isNanos(value.nanos) && value.seconds >= 0n && value.seconds <= latest;
  });
}

/** Requires a timestamp, if set, to be valid and not before 1970. */
export function instant<Message>(
  field: string,
  read: (message: Message) => Timestamp | undefined,
): FieldRule<Message> {
  return mustBe(field, "unset or a time in the years 1970 to 9999", (message) => {
    const { seconds, nanos } = read(message) ?? { seconds: 0n, nanos: 0 };
    return isNanos(nanos) && seconds >= 0n && seconds <= TIMESTAMP_SECONDS_MAX;
  });
}

/** Requires a timestamp, if set, to be valid and in the future. */
export function futureInstant<Message>(
  field: string,
  read: (message: Message) => Timestamp | undefined,
  nowMs: () => number,
): FieldRule<Message> {
  return mustBe(field, "in the future according to the authority's clock", (message) => {
    const value = read(message);
    return (
      value === undefined ||
      (isNanos(value.nanos) &&
        value.seconds <= TIMESTAMP_SECONDS_MAX &&
        floorMillis(value) > nowMs())
    );
  });
}

/** Limits the number, length and characters of authentication methods (AMR). */
export function amr<Message>(
  field: string,
  read: (message: Message) => readonly string[],
): RuleTable<Message> {
  return [
    itemCount(field, read, 16),
    mustBe(
      field,
      "a list of method names with 1 to 32 characters from [A-Za-z0-9_.:-]",
      (message) => read(message).every((method) => AMR_METHOD.test(method)),
    ),
  ];
}

/** Requires a well-formed session id with a valid partition prefix. */
export function sessionId<Message>(
  field: string,
  read: (message: Message) => string,
): FieldRule<Message> {
  return mustBe(
    field,
    `a session id (${SESSION_ID_FORMAT})`,
    (message) => parseSessionId(read(message)) !== undefined,
  );
}

/** Requires a revision, if set, to have a valid partition and numbers below 2^53. */
export function revision<Message>(
  field: string,
  read: (message: Message) => Revision | undefined,
): FieldRule<Message> {
  return mustBe(
    field,
    `a revision with partition below ${PARTITION_COUNT} and generation and sequence below 2^53`,
    (message) => {
      const value = read(message);
      return (
        value === undefined ||
        (value.partition < PARTITION_COUNT &&
          value.generation < SAFE_INTEGERS &&
          value.sequence < SAFE_INTEGERS)
      );
    },
  );
}

export function utf8Bytes(text: string): number {
  return Buffer.byteLength(text, "utf8");
}

/** Requires a string within the size limits, with any content. */
export function freeText<Message>(
  field: string,
  read: (message: Message) => string,
  { bytesMax, bytesMin = 0 }: TextBounds,
): FieldRule<Message> {
  return {
    field,
    constraint: bytesMin === 0 ? `at most ${bytesMax} bytes` : `${bytesMin} to ${bytesMax} bytes`,
    limit: { kind: "bytes", min: bytesMin, max: bytesMax },
    isSatisfied: (message) => {
      const text = read(message);
      // A UTF-16 code unit takes at most 3 bytes, so most strings pass without counting bytes.
      return text.length * 3 <= bytesMax && text.length >= bytesMin
        ? true
        : utf8Bytes(text) <= bytesMax && utf8Bytes(text) >= bytesMin;
    },
    detail: (message) => textDetail(read(message), bytesMax),
  };
}

/** Describes a string that is too short or too long, without quoting it. */
export function textDetail(text: string, bytesMax: number): string {
  const bytes = utf8Bytes(text);
  if (bytes === 0) return "it is empty; set a value";
  return bytes > bytesMax ? `it has ${bytes} bytes; send a shorter value` : sizeDetail(bytes);
}

function countBytes(bytes: number): string {
  return bytes === 1 ? "1 byte" : `${bytes} bytes`;
}

function isNanos(nanos: number): boolean {
  return nanos >= 0 && nanos <= 999_999_999;
}
