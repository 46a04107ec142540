/**
 * Stores an adapter's value on a framework's request object. A WeakMap would make every garbage
 * collection slower, because the values refer to their keys.
 */
export class RequestSlot<Value> {
  readonly #key = Symbol("coatcheck");

  get(request: object): Value | undefined {
    const entry = (request as Record<symbol, Entry<Value> | undefined>)[this.#key];
    // A copy of a request, or an object derived from it, must not inherit the value.
    return entry?.owner === request ? entry.value : undefined;
  }

  set(request: object, value: Value): Value {
    (request as Record<symbol, unknown>)[this.#key] = new Entry(request, value);
    return value;
  }
}

/** A class for the same reason as `OpenVisit`. */
class Entry<Value> {
  readonly owner: object;
  readonly value: Value;

  constructor(owner: object, value: Value) {
    this.owner = owner;
    this.value = value;
  }
}
