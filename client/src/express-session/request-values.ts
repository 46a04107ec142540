import { decode, encode, isReserved } from "./value-codec.ts";

/** Stands for a value that may be an object, which requests must not share. */
const UNSHARED = Symbol("unshared");

/** The part of a stored session's data that all of its requests share. */
export class SharedValues {
  /** The encoded values. */
  readonly texts: ReadonlyMap<string, string>;
  readonly decoded = new Map<string, unknown>();

  constructor(texts: ReadonlyMap<string, string>) {
    this.texts = texts;
    for (const [key, text] of texts) {
      if (!isReserved(key)) this.decoded.set(key, /^\s*[[{]/.test(text) ? UNSHARED : decode(text));
    }
  }
}

/**
 * The application's data in one `req.session`. An object is decoded when a handler first reads its
 * key, and only values that a handler may have changed are encoded again.
 *
 * The keys are own properties of the session, because `structuredClone` rejects a proxy.
 */
export class RequestValues {
  readonly #session: Record<string, unknown>;
  readonly #shared: SharedValues;
  /** The getters that no handler has called yet. */
  readonly #unread = new Map<string, () => unknown>();

  /** Adds the values to `session`. */
  constructor(session: object, shared: SharedValues) {
    this.#session = session as Record<string, unknown>;
    this.#shared = shared;
    for (const [key, value] of shared.decoded) {
      if (value === UNSHARED) this.#defineUnread(key);
      else this.#session[key] = value;
    }
  }

  /** Encodes the current values. An unchanged value keeps its stored text. */
  encode(): Map<string, string> {
    const texts = new Map<string, string>();
    for (const key of Object.keys(this.#session)) {
      const text = isReserved(key) ? undefined : this.#textOf(key);
      if (text !== undefined) texts.set(key, text);
    }
    return texts;
  }

  /** Turns the remaining getters into ordinary properties. */
  decodeAll(): void {
    for (const key of this.#shared.texts.keys()) {
      if (getterOf(this.#session, key) !== undefined)
        setOwn(this.#session, key, this.#session[key]);
    }
  }

  #textOf(key: string): string | undefined {
    const stored = this.#shared.texts.get(key);
    const unread = this.#unread.get(key);
    if (unread !== undefined && unread === getterOf(this.#session, key)) return stored;
    const value = this.#session[key];
    if (stored === undefined) return encode(value);
    if (value === this.#shared.decoded.get(key)) return stored;
    const text = encode(value);
    // Another service may have written the same value in another form, such as with spaces.
    return text === stored || text === encode(decode(stored)) ? stored : text;
  }

  #defineUnread(key: string): void {
    const unread = this.#unread;
    const text = this.#shared.texts.get(key) ?? "";
    let value: unknown;
    function get(): unknown {
      if (unread.delete(key)) value = decode(text);
      return value;
    }
    function set(this: object, assigned: unknown): void {
      if (setOwn(this, key, assigned) || Object.isFrozen(this)) return;
      // A sealed session keeps its getters.
      unread.delete(key);
      value = assigned;
    }
    unread.set(key, get);
    Object.defineProperty(this.#session, key, { get, set, enumerable: true, configurable: true });
  }
}

/** Returns a session's data for a callback that reads few of its keys. */
export function lazyValues(texts: ReadonlyMap<string, string>): Record<string, unknown> {
  const values = {};
  new RequestValues(values, new SharedValues(texts));
  return values;
}

function getterOf(object: object, key: string): unknown {
  return (Object.getOwnPropertyDescriptor(object, key) as { get?: unknown } | undefined)?.get;
}

function setOwn(object: object, key: string, value: unknown): boolean {
  const property = { value, writable: true, enumerable: true, configurable: true };
  return Reflect.defineProperty(object, key, property);
}
