import type { Revision } from "../../../session/revision.ts";

/**
 * Reads a reply that a script packed with Lua's `struct` library, in little-endian order. Numbers
 * are doubles that hold integers below 2^53. Strings have a two-byte length prefix.
 */
export class PackedReader {
  readonly #bytes: Buffer;
  #offset = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  byte(): number {
    return this.#bytes.readUInt8(this.#skip(1));
  }

  /** Reads a whole number. */
  number(): number {
    return this.#bytes.readDoubleLE(this.#skip(8));
  }

  revision(partition: number): Revision {
    return { partition, generation: this.number(), sequence: this.number() };
  }

  /** Reads a length-prefixed UTF-8 string. */
  text(): string {
    const start = this.#skip(this.#bytes.readUInt16LE(this.#skip(2)));
    return this.#bytes.toString("utf8", start, this.#offset);
  }

  /** Reads bytes that have a four-byte length prefix, without copying them. */
  bytes(): Buffer {
    const start = this.#skip(this.#bytes.readUInt32LE(this.#skip(4)));
    return this.#bytes.subarray(start, this.#offset);
  }

  /** Returns the remaining bytes without copying them. */
  rest(): Buffer {
    return this.#bytes.subarray(this.#offset);
  }

  /** Advances by `length` bytes, and returns the offset of the first. */
  #skip(length: number): number {
    this.#offset += length;
    if (this.#offset > this.#bytes.length) {
      throw new TypeError("Unexpected reply from a Redis script: a packed value is cut short");
    }
    return this.#offset - length;
  }
}

/*
 * Parses script replies. Each value is checked as it is read, so a reply that does not match its
 * script's documented format throws here instead of causing a wrong result later.
 */

/** A raw Redis reply from a script, with strings as buffers. */
export type Reply = Buffer | number | null | readonly Reply[];

/** An array reply from a script, with typed access by index. */
export class ReplyList {
  readonly #items: readonly Reply[];

  constructor(reply: Reply | undefined) {
    if (!isList(reply)) {
      throw new TypeError("Unexpected reply from a Redis script: expected a list");
    }
    this.#items = reply;
  }

  get length(): number {
    return this.#items.length;
  }

  /** Reads a string as bytes. */
  bytes(position: number): Buffer {
    return toBytes(this.#items[position]);
  }

  /** Reads a string as text. */
  text(position: number): string {
    return this.bytes(position).toString();
  }

  /** Reads a string that may be missing. */
  optionalText(position: number): string | undefined {
    return this.#items[position] === null ? undefined : this.text(position);
  }

  /** Reads a whole number that was written as text. */
  number(position: number): number {
    return toNumber(this.text(position));
  }

  /** Reads a list inside the list. */
  list(position: number): ReplyList {
    return new ReplyList(this.#items[position]);
  }
}

function isList(reply: Reply | undefined): reply is readonly Reply[] {
  return Array.isArray(reply);
}

/** Reads a string reply as bytes. */
export function toBytes(reply: Reply | undefined): Buffer {
  if (!Buffer.isBuffer(reply)) {
    throw new TypeError("Unexpected reply from a Redis script: expected a string");
  }
  return reply;
}

/** Reads a whole number that was written as text. */
export function toNumber(text: string): number {
  const value = Number(text);
  if (text === "" || !Number.isSafeInteger(value)) {
    throw new TypeError(
      `Unexpected reply from a Redis script: expected an integer, got ${JSON.stringify(text)}`,
    );
  }
  return value;
}

/** Writes a revision as the scripts take it, `<generation>-<sequence>`. */
export function encodeRevision({ generation, sequence }: Revision): string {
  return `${generation}-${sequence}`;
}

/** Reads a revision as `encodeRevision` writes it. */
export function decodeRevision(partition: number, text: string): Revision {
  const dash = text.indexOf("-");
  return {
    partition,
    generation: toNumber(text.slice(0, dash)),
    sequence: toNumber(text.slice(dash + 1)),
  };
}

/** Parses a JSON object into a map of strings. */
export function readJsonFields(text: string): ReadonlyMap<string, string> {
  const fields: unknown = JSON.parse(text);
  if (typeof fields !== "object" || fields === null) {
    throw new TypeError("Unexpected reply from a Redis script: expected a JSON object");
  }
  return new Map(Object.entries(fields).map(([name, value]) => [name, String(value)]));
}

/** Converts a list of alternating field names and values into a map. */
export function readFields(list: ReplyList): ReadonlyMap<string, string> {
  const fields = new Map<string, string>();
  for (let position = 0; position + 1 < list.length; position += 2) {
    fields.set(list.text(position), list.text(position + 1));
  }
  return fields;
}

/** Converts a list of alternating names and integers into a map. */
export function readCounts(list: ReplyList): ReadonlyMap<string, number> {
  return new Map([...readFields(list)].map(([name, count]) => [name, toNumber(count)]));
}
