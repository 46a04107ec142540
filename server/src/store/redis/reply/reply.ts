import type { Revision } from "../../../session/revision.js";

/*
 * Reads the replies of scripts. A reply is checked as it is read: one that has another
 * shape than its script's header says is an error here and not a wrong answer later.
 */

/** The reply of a script: a Redis reply as it comes, strings as bytes. */
export type Reply = Buffer | number | null | readonly Reply[];

/** A list that a script replied, read by position. */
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
    return this.bytes(position).toString("utf8");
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

/** Reads the fields of a JSON object whose values are texts. */
export function readJsonFields(text: string): ReadonlyMap<string, string> {
  const fields: unknown = JSON.parse(text);
  if (typeof fields !== "object" || fields === null) {
    throw new TypeError("Unexpected reply from a Redis script: expected a JSON object");
  }
  return new Map(Object.entries(fields).map(([name, value]) => [name, String(value)]));
}

/** Reads a list in which fields and their values take turns. */
export function readFields(list: ReplyList): ReadonlyMap<string, string> {
  const fields = new Map<string, string>();
  for (let position = 0; position + 1 < list.length; position += 2) {
    fields.set(list.text(position), list.text(position + 1));
  }
  return fields;
}

/** Reads a list in which names and whole numbers take turns. */
export function readCounts(list: ReplyList): ReadonlyMap<string, number> {
  return new Map([...readFields(list)].map(([name, count]) => [name, toNumber(count)]));
}
