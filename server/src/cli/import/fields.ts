import { createRequire } from "node:module";

import type { ForeignRecord } from "./foreign-redis.js";

/** Finds a value of a foreign session by its path, such as `passport.user`; undefined where there is none. */
export type Fields = (path: string) => unknown;

/** A session that cannot be read. The message names a path at most, and never a value. */
export class UnreadableError extends Error {
  override readonly name = "UnreadableError";
}

// It makes plain data of a stream and runs nothing of it. It comes without types.
const java = createRequire(import.meta.url)("java-deserialization") as {
  parse(bytes: Buffer): unknown[];
};

const JAVA_MAGIC = Buffer.from("aced0005", "hex");
const JAVA_BOXES = /^java\.lang\.(?:Long|Integer|Short|Boolean|Double)$/;

/**
 * Opens a record. A field of a hash is decoded only when it is asked for, so one that cannot be read
 * spoils no session. It is plain text, unless `isSerialized` or a path leads into it.
 */
export function fieldsOf({ value }: ForeignRecord, isSerialized: boolean): Fields {
  if (Buffer.isBuffer(value)) {
    const document = decode(value, "the value");
    return (path) => descend(document, path.split("."));
  }
  return (path) => {
    const [name = "", ...inner] = Object.hasOwn(value, path) ? [path] : path.split(".");
    const bytes = member(value, name);
    // Spring leaves an empty field where an attribute was removed.
    if (!Buffer.isBuffer(bytes) || bytes.length === 0) return undefined;
    return isSerialized || inner.length > 0
      ? descend(decode(bytes, name), inner)
      : bytes.toString();
  };
}

/** Reads a text, or a whole number as one; empty where there is none. Throws `UnreadableError`. */
export function nameAt(fields: Fields, path: string): string {
  const value = fields(path) ?? "";
  if (typeof value === "string") return value;
  // JSON.parse rounds a larger number, perhaps to the id of another user.
  if (typeof value === "number" && Number.isSafeInteger(value)) return String(value);
  throw new UnreadableError(`${path} is neither a text nor a whole number below 2^53`);
}

/** Reads any value as a text: itself, or its JSON. Throws `UnreadableError`. */
export function textAt(fields: Fields, path: string): string | undefined {
  const value = fields(path);
  if (value === undefined || typeof value === "string") return value;
  return JSON.stringify(value, (_name, inner: unknown) => {
    if (javaClassOf(inner) === undefined && Number.isInteger(inner) === Number.isSafeInteger(inner))
      return inner;
    throw new UnreadableError(`${path} has a Java object, or a number of 2^53 or more`);
  });
}

/** A smaller number is in seconds: as milliseconds it would be before 1974. */
const FIRST_INSTANT_IN_MS = 1e11;

/** Reads an instant in ms, from seconds or ms since 1970, or from a date. Throws `UnreadableError`. */
export function instantAt(fields: Fields, path: string): number | undefined {
  const text = textAt(fields, path) ?? "";
  if (text === "") return undefined;
  const number = Number(text);
  // Go appends the name of the zone and its monotonic clock to the offset.
  const date = text.replace(/( [+-]\d{4}) [^]{1,64}$/, "$1");
  const atMs = Number.isNaN(number)
    ? Date.parse(date)
    : Math.floor(number < FIRST_INSTANT_IN_MS ? number * 1000 : number);
  if (Number.isSafeInteger(atMs) && atMs >= 0) return atMs;
  throw new UnreadableError(`${path} is no instant`);
}

function decode(bytes: Buffer, name: string): unknown {
  try {
    const isJava = bytes.subarray(0, JAVA_MAGIC.length).equals(JAVA_MAGIC);
    return isJava ? java.parse(bytes)[0] : JSON.parse(bytes.toString());
  } catch {
    throw new UnreadableError(`${name} is neither JSON nor a serialized Java object`);
  }
}

function descend(root: unknown, names: readonly string[]): unknown {
  const found = names.reduce(member, root) ?? undefined;
  return JAVA_BOXES.test(javaClassOf(found) ?? "") ? String(member(found, "value")) : found;
}

function javaClassOf(value: unknown): string | undefined {
  const description = member(value, "class");
  if (member(description, "serialVersionUID") === undefined) return undefined;
  return String(member(description, "name"));
}

function member(value: unknown, name: string): unknown {
  const has = typeof value === "object" && value !== null && Object.hasOwn(value, name);
  return has ? Reflect.get(value, name) : undefined;
}
