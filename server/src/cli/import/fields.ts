import { isUtf8 } from "node:buffer";

import { InstantError, type ParsedInstant, parseInstant } from "../../base/instant.ts";
import { JAVA_MAGIC, JavaObject, parseJava } from "./java-stream.ts";
import { parseJson } from "./json-value.ts";
import type { ForeignRecord } from "./record-reader.ts";
import { DecodeError, UnreadableError } from "./unreadable.ts";

const JAVA_BOXES = /^java\.lang\.(?:Long|Integer|Short|Byte|Double|Float|Boolean|Character)$/;

/**
 * Replaces bytes that are not UTF-8. Its first surrogate is unpaired in any context, so the string
 * is later detected as invalid.
 */
const INVALID_BYTES = "\ud800\ud800";
const UNPAIRED_SURROGATE = /\p{Cs}/u;

/**
 * The maximum length of a value that is copied as JSON. Java references can repeat a string many
 * times.
 */
const COPY_LENGTH_MAX = 65_536;

/** Matches Unix times that are too small for `parseInstant`, such as the 0 of an ended session. */
const EARLY_SECONDS = /^\d{1,8}(?:\.\d+)?$/;
const SCIENTIFIC = /^\d(?:\.\d+)?e\+?\d+$/i;

/** The result of following a path through a record. */
interface Location {
  /** The value at the end of the path, or the last value on the way if a name is missing. */
  readonly value: unknown;
  /** The first name of the path that the record does not have. */
  readonly missing?: string;
}

/**
 * Reads the values of a source session by paths such as `passport.user`. Every method can throw an
 * `UnreadableError`. A hash field is decoded on first use, so an unreadable field matters only if
 * it is needed. It is read as plain text, unless `isSerialized` is set or a path continues inside
 * it.
 */
export class Fields {
  readonly #record: ForeignRecord["value"];
  readonly #isSerialized: boolean;
  readonly #decoded = new Map<Buffer, unknown>();

  constructor({ value }: ForeignRecord, isSerialized: boolean) {
    this.#record = value;
    this.#isSerialized = isSerialized;
  }

  /** The names of the fields of a hash, including empty ones. */
  get hashFields(): string[] {
    return Buffer.isBuffer(this.#record) ? [] : Object.keys(this.#record);
  }

  /** Returns undefined for a missing value and for null. A boxed Java value becomes a string. */
  get(path: string): unknown {
    const { value, missing } = this.locate(path);
    if (missing !== undefined) return undefined;
    const content = unbox(value);
    if (content !== undefined) return String(content);
    return typeof value === "bigint" ? String(value) : (value ?? undefined);
  }

  locate(path: string): Location {
    const names = path.split(".");
    if (Buffer.isBuffer(this.#record))
      return descend(this.#decode(this.#record, "the value"), names);
    // The name of a field can contain dots.
    const prefixes = [path, ...names.map((_name, last) => names.slice(0, last + 1).join("."))];
    const field = prefixes.find((prefix) => Object.hasOwn(this.#record, prefix));
    const bytes = field === undefined ? undefined : this.#record[field];
    if (field === undefined || bytes === undefined) {
      return { value: undefined, missing: names[0] ?? "" };
    }
    // Spring leaves an empty field when an attribute is removed.
    if (bytes.length === 0) return { value: null };
    const inner = names.slice(field.split(".").length);
    const isText = !this.#isSerialized && inner.length === 0;
    return descend(isText ? textOf(bytes) : this.#decode(bytes, field), inner);
  }

  /** Reads an identifier exactly as it is stored, or "" if there is none. */
  name(path: string): string {
    return nameOf(this.get(path) ?? "", path);
  }

  /** Reads a description, such as a user agent, in which invalid characters do no harm. */
  label(path: string): string {
    const value = this.get(path);
    return typeof value === "string" ? value : this.name(path);
  }

  /** Reads a string as it is, and any other value as JSON. */
  text(path: string): string | undefined {
    const value = this.get(path);
    if (value === undefined) return undefined;
    if (typeof value === "string") return nameOf(value, path);
    return jsonOf(value, path);
  }

  /** Reads a date or a Unix time. Returns undefined for a missing value, null and "". */
  instant(path: string): ParsedInstant | undefined {
    const value = this.get(path) ?? "";
    if (value === "") return undefined;
    const stored = typeof value === "string" || typeof value === "number" ? String(value) : "";
    const text = SCIENTIFIC.test(stored) ? String(Number(stored)) : stored;
    if (EARLY_SECONDS.test(text)) return { atMs: Math.floor(Number(text) * 1000), hasZone: true };
    try {
      const instant = parseInstant(text);
      if (instant.atMs >= 0) return instant;
    } catch (error) {
      throw error instanceof InstantError ? new UnreadableError(`${path} ${error.why}`) : error;
    }
    throw new UnreadableError(`${path} is before 1970`);
  }

  /** Yields the names of all fields at any depth. A value that cannot be decoded has none. */
  *names(): Generator<string> {
    yield* this.hashFields;
    const pending = new Set<unknown>();
    const encoded = Buffer.isBuffer(this.#record) ? [this.#record] : Object.values(this.#record);
    for (const bytes of encoded.filter((each) => isJava(each) || each.includes("{"))) {
      try {
        pending.add(this.#decode(bytes, ""));
      } catch (error) {
        if (!(error instanceof UnreadableError)) throw error;
      }
    }
    // Iterating a Set also visits values that are added during the loop, each only once.
    for (const value of pending) {
      if (typeof value !== "object" || value === null) continue;
      for (const name of value instanceof JavaObject ? value.fields.keys() : Object.keys(value)) {
        yield name;
        pending.add(member(value, name));
      }
    }
  }

  #decode(bytes: Buffer, name: string): unknown {
    if (!this.#decoded.has(bytes)) this.#decoded.set(bytes, decode(bytes, name));
    return this.#decoded.get(bytes);
  }
}

/** Returns a field of a Java object, or an own property of any other object. */
export function member(value: unknown, name: string): unknown {
  if (value instanceof JavaObject) return value.fields.get(name);
  const has = typeof value === "object" && value !== null && Object.hasOwn(value, name);
  return has ? Reflect.get(value, name) : undefined;
}

/** Returns a string, or a whole number as a string. `label` names the value in a refusal. */
export function nameOf(value: unknown, label: string): string {
  // JSON.parse rounds a larger number, perhaps to the id of another user.
  if (typeof value === "bigint" || Number.isSafeInteger(value)) return String(value);
  if (typeof value !== "string") {
    throw new UnreadableError(`${label} is neither a string nor a whole number below 2^53`);
  }
  // Encoding would turn different invalid strings into the same one.
  if (UNPAIRED_SURROGATE.test(value)) throw new UnreadableError(`${label} is not valid Unicode`);
  return value;
}

/** Returns the primitive in a Java box, or undefined for any other value. */
function unbox(value: unknown): string | number | bigint | boolean | undefined {
  if (!(value instanceof JavaObject) || !JAVA_BOXES.test(value.className)) return undefined;
  const content = value.fields.get("value");
  // A stream can put anything in a box, such as arrays whose text grows exponentially.
  return typeof content === "object" ? undefined : (content as ReturnType<typeof unbox>);
}

function jsonOf(value: unknown, path: string): string {
  let length = 0;
  try {
    return JSON.stringify(value, (key, stored: unknown) => {
      const content = unbox(stored) ?? stored;
      const inner = typeof content === "bigint" ? Number(content) : content;
      length += nameOf(key, path).length;
      if (typeof inner === "string") length += nameOf(inner, path).length;
      if (length > COPY_LENGTH_MAX) {
        throw new UnreadableError(`${path} has more than ${COPY_LENGTH_MAX} characters`);
      }
      const isRounded = Number.isInteger(inner) !== Number.isSafeInteger(inner);
      if (!(inner instanceof JavaObject) && !isRounded) return inner;
      throw new UnreadableError(
        `${path} cannot be copied as JSON, because it contains a Java object or an integer of 2^53 or more`,
      );
    });
  } catch (error) {
    if (error instanceof UnreadableError) throw error;
    throw new UnreadableError(
      `${path} cannot be copied as JSON, because it contains itself or is nested too deeply`,
    );
  }
}

function textOf(bytes: Buffer): string {
  return isUtf8(bytes) ? bytes.toString() : bytes.toString().replaceAll("\ufffd", INVALID_BYTES);
}

function isJava(bytes: Buffer): boolean {
  return bytes.subarray(0, JAVA_MAGIC.length).equals(JAVA_MAGIC);
}

function decode(bytes: Buffer, name: string): unknown {
  try {
    return isJava(bytes) ? parseJava(bytes) : parseJson(textOf(bytes));
  } catch (error) {
    const why =
      error instanceof DecodeError ? error.message : "is neither JSON nor a serialized Java object";
    throw new UnreadableError(`${name} ${why}`);
  }
}

function descend(root: unknown, names: readonly string[]): Location {
  let value = root;
  for (const name of names) {
    const next = member(value, name);
    if (next === undefined) return { value, missing: name };
    value = next;
  }
  return { value };
}
