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

  /** Reads one byte. */
  byte(): number {
    const value = this.#bytes.readUInt8(this.#offset);
    this.#offset += 1;
    return value;
  }

  /** Reads a whole number. */
  number(): number {
    const value = this.#bytes.readDoubleLE(this.#offset);
    this.#offset += 8;
    return value;
  }

  /** Reads a length-prefixed UTF-8 string. */
  text(): string {
    const start = this.#offset + 2;
    this.#offset = start + this.#bytes.readUInt16LE(this.#offset);
    return this.#bytes.toString("utf8", start, this.#offset);
  }

  /** Returns the remaining bytes without copying them. */
  rest(): Buffer {
    return this.#bytes.subarray(this.#offset);
  }
}
