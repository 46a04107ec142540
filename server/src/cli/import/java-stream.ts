// Parses Java's object serialization format as plain data, without executing anything. The grammar
// is in chapter 6 of the Java Object Serialization Specification. The libraries on npm are not used
// because they decode strings as standard UTF-8, which garbles emoji, and trust the lengths and
// nesting that a stream declares.

import { checkDepth, DecodeError } from "./unreadable.ts";

/** The magic number and version at the start of every Java serialization stream. */
export const JAVA_MAGIC = Buffer.from("aced0005", "hex");

/**
 * The maximum number of values and class-hierarchy levels to process in one stream. A size limit is
 * not enough, because a few bytes can refer to a long class hierarchy.
 */
const STEPS_MAX = 1_000_000;

/**
 * Field names are limited because V8 hashes very long strings by their length alone, which would
 * make the map of fields slow.
 */
const FIELD_NAME_LENGTH_MAX = 1024;

const FIRST_HANDLE = 0x7e0000;
const TAG = {
  null: 0x70,
  reference: 0x71,
  classDescription: 0x72,
  object: 0x73,
  string: 0x74,
  array: 0x75,
  class: 0x76,
  block: 0x77,
  end: 0x78,
  longBlock: 0x7a,
  longString: 0x7c,
  proxyDescription: 0x7d,
  enum: 0x7e,
} as const;
const FLAG = { writeMethod: 0x01, externalizable: 0x04, blockData: 0x08 } as const;

const LISTS = /^java\.util\.(?:ArrayList|ArrayDeque|LinkedList|CollSer)$/;
const MAPS = /^java\.util\.(?:HashMap|Hashtable|EnumMap)$/;

/**
 * A deserialized Java object. A subclass's field hides an inherited field of the same name. A Java
 * list has its elements in the field `list`, and a Java map has its string-keyed entries in `obj`.
 */
export class JavaObject {
  readonly className: string;
  readonly fields = new Map<string, unknown>();

  constructor(className: string) {
    this.className = className;
  }
}

class JavaClass {
  readonly name: string;
  readonly fields: { readonly name: string; readonly type: string }[] = [];
  flags = 0;
  /** The class and its superclasses, the topmost first. Empty until its description is complete. */
  hierarchy: readonly JavaClass[] = [];

  constructor(name: string) {
    this.name = name;
  }
}

/** Returns the first value of a stream. A `long` is a bigint, and an enum is its name. */
export function parseJava(bytes: Buffer): unknown {
  return new JavaStream(bytes).value();
}

class JavaStream {
  readonly #bytes: Buffer;
  readonly #handles: unknown[] = [];
  #offset = JAVA_MAGIC.length;
  #depth = 0;
  #steps = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  value(): unknown {
    this.#countSteps(1);
    checkDepth((this.#depth += 1));
    const value = this.#tagged(this.#number(1));
    this.#depth -= 1;
    return value;
  }

  #tagged(tag: number): unknown {
    switch (tag) {
      case TAG.null:
        return null;
      case TAG.reference:
        return this.#handles[this.#number(4) - FIRST_HANDLE] ?? malformed();
      case TAG.string:
        return this.#register(this.#text(2));
      case TAG.longString:
        return this.#number(4) === 0 ? this.#register(this.#text(4)) : malformed();
      case TAG.classDescription:
        return this.#classDescription();
      case TAG.proxyDescription:
        return this.#proxyDescription();
      case TAG.object:
        return this.#object(this.#class());
      case TAG.array:
        return this.#array(this.#class());
      case TAG.class:
        this.#class();
        return this.#register(new JavaObject("java.lang.Class"));
      case TAG.enum: {
        this.#class();
        const handle = this.#handles.push(undefined) - 1;
        return (this.#handles[handle] = this.value());
      }
      default:
        return malformed();
    }
  }

  #class(): JavaClass {
    const type = this.value();
    return type instanceof JavaClass && type.hierarchy.length > 0 ? type : malformed();
  }

  #classDescription(): JavaClass {
    const type = this.#register(new JavaClass(this.#text(2)));
    this.#skip(8); // serialVersionUID
    type.flags = this.#number(1);
    for (let remaining = this.#number(2); remaining > 0; remaining -= 1) {
      const field = { type: String.fromCharCode(this.#number(1)), name: this.#text(2) };
      if (field.name.length > FIELD_NAME_LENGTH_MAX) malformed();
      if (field.type === "L" || field.type === "[") this.value();
      type.fields.push(field);
    }
    return this.#withSuperclass(type);
  }

  #proxyDescription(): JavaClass {
    const type = this.#register(new JavaClass("java.lang.reflect.Proxy"));
    for (let remaining = this.#number(4); remaining > 0; remaining -= 1)
      this.#skip(this.#number(2));
    return this.#withSuperclass(type);
  }

  #withSuperclass(type: JavaClass): JavaClass {
    this.#customData();
    type.hierarchy = [...(this.#consumeTag(TAG.null) ? [] : this.#class().hierarchy), type];
    checkDepth(type.hierarchy.length);
    this.#countSteps(type.hierarchy.length);
    return type;
  }

  #object(type: JavaClass): JavaObject {
    const object = this.#register(new JavaObject(type.name));
    if ((type.flags & FLAG.externalizable) !== 0) {
      if ((type.flags & FLAG.blockData) === 0) malformed();
      this.#customData();
      return object;
    }
    for (const { name, fields, flags } of type.hierarchy) {
      this.#countSteps(1 + fields.length);
      for (const field of fields) object.fields.set(field.name, this.#field(field.type));
      if ((flags & FLAG.writeMethod) === 0) continue;
      const values = this.#customData();
      if (LISTS.test(name)) object.fields.set("list", values);
      if (MAPS.test(name)) object.fields.set("obj", entriesOf(values));
    }
    return object;
  }

  #array({ name }: JavaClass): unknown {
    const length = this.#number(4);
    // Skip byte arrays. They can hold whole files, and a field path cannot select their content.
    if (name === "[B") {
      this.#skip(length);
      return this.#register(new JavaObject(name));
    }
    this.#countSteps(length);
    const elements = this.#register<unknown[]>([]);
    while (elements.length < length) elements.push(this.#field(name.charAt(1)));
    return elements;
  }

  #field(type: string): unknown {
    const bytes = this.#bytes;
    if (type === "L" || type === "[") return this.value();
    if (type === "Z") return this.#number(1) !== 0;
    if (type === "C") return String.fromCharCode(this.#number(2));
    if (type === "B") return bytes.readInt8(this.#skip(1));
    if (type === "S") return bytes.readInt16BE(this.#skip(2));
    if (type === "I") return bytes.readInt32BE(this.#skip(4));
    if (type === "J") return bytes.readBigInt64BE(this.#skip(8));
    if (type === "F") return shortestFloat(bytes.readFloatBE(this.#skip(4)));
    return type === "D" ? bytes.readDoubleBE(this.#skip(8)) : malformed();
  }

  /**
   * Reads the objects that a class's custom serialization code wrote, and skips the primitive data
   * between them.
   */
  #customData(): unknown[] {
    const values: unknown[] = [];
    while (!this.#consumeTag(TAG.end)) {
      if (this.#consumeTag(TAG.block)) this.#skip(this.#number(1));
      else if (this.#consumeTag(TAG.longBlock)) this.#skip(this.#number(4));
      else values.push(this.value());
    }
    return values;
  }

  /** Reads modified UTF-8, in which each UTF-16 code unit takes one to three bytes. */
  #text(lengthBytes: number): string {
    const bytes = this.#bytes.subarray(this.#skip(this.#number(lengthBytes)), this.#offset);
    const units = Buffer.allocUnsafe(2 * bytes.length);
    let [at, written] = [0, 0];
    while (at < bytes.length) {
      const first = bytes[at] ?? 0;
      if (first >> 6 === 0b10 || first >= 0xf0) malformed();
      const end = at + (first < 0x80 ? 1 : first < 0xe0 ? 2 : 3);
      let unit = first < 0x80 ? first : first & 0x1f;
      for (at += 1; at < end; at += 1) {
        const next = bytes[at] ?? 0;
        unit = next >> 6 === 0b10 ? (unit << 6) | (next & 0x3f) : malformed();
      }
      written = units.writeUInt16LE(unit, written);
    }
    return units.toString("utf16le", 0, written);
  }

  #register<Value>(value: Value): Value {
    this.#handles.push(value);
    return value;
  }

  #consumeTag(tag: number): boolean {
    const isNext = this.#bytes[this.#offset] === tag;
    if (isNext) this.#offset += 1;
    return isNext;
  }

  #number(length: number): number {
    return this.#bytes.readUIntBE(this.#skip(length), length);
  }

  /** Advances by `length` bytes, and returns the offset of the first skipped byte. */
  #skip(length: number): number {
    if (length > this.#bytes.length - this.#offset) malformed();
    this.#offset += length;
    return this.#offset - length;
  }

  #countSteps(steps: number): void {
    this.#steps += steps;
    if (this.#steps > STEPS_MAX)
      throw new DecodeError(`has more than ${STEPS_MAX} values in its serialized Java data`);
  }
}

function entriesOf(keysAndValues: readonly unknown[]): Record<string, unknown> {
  return Object.fromEntries(
    keysAndValues.flatMap((key, index) =>
      index % 2 === 0 && typeof key === "string" ? [[key, keysAndValues[index + 1]]] : [],
    ),
  );
}

function malformed(): never {
  throw new DecodeError("is a damaged or unsupported Java serialization stream");
}

/** Returns 0.1 for the float 0.1, which is 0.10000000149011612 as a double. */
function shortestFloat(float: number): number {
  for (let digits = 6; digits <= 9; digits += 1) {
    const rounded = Number(float.toPrecision(digits));
    if (Math.fround(rounded) === float) return rounded;
  }
  return float;
}
