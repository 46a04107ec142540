import type { AuthorityInput, AuthorityOutput } from "./components/authority.ts";

/** A request that the authority may serve at any moment while it is in flight. */
export type ReadRequest = Extract<AuthorityInput, { kind: "validate" | "sync" }>;

export type ValidateRequest = Extract<ReadRequest, { kind: "validate" }>;

export type Response = Extract<AuthorityOutput, { kind: "response" | "synced" }>;

/** A request in flight. Instances are interned. */
export interface Exchange {
  readonly id: number;
  readonly request: ReadRequest;
  /** The possible responses: one for each authority state in which it could have been served. */
  readonly responses: readonly Interned<Response>[];
}

/** A value with an id that equal values share. */
interface Interned<T> {
  readonly id: number;
  readonly value: T;
}

/** Assigns ids to values by their JSON content. */
export class Interner<T> {
  readonly #byText = new Map<string, Interned<T>>();
  readonly #byObject = new Map<T, Interned<T>>();
  readonly #all: T[] = [];

  of(value: T): Interned<T> {
    const known = this.#byObject.get(value);
    if (known !== undefined) return known;
    const text = JSON.stringify(value);
    const interned = this.#byText.get(text) ?? { id: this.#all.length, value };
    if (interned.id === this.#all.length) this.#all.push(value);
    this.#byText.set(text, interned);
    this.#byObject.set(value, interned);
    return interned;
  }

  at(id: number): T {
    const value = this.#all[id];
    if (value === undefined) throw new RangeError(`Nothing has the number ${id}`);
    return value;
  }
}

export class Exchanges {
  readonly #known = new Map<string, Exchange>();

  /** Returns the interned exchange for a request and its possible responses, including `added`. */
  with(
    request: Interned<ReadRequest>,
    responses: readonly Interned<Response>[],
    added?: Interned<Response>,
  ): Exchange {
    const all =
      added === undefined || responses.includes(added)
        ? responses
        : [...responses, added].sort((one, other) => one.id - other.id);
    const key = `${request.id}:${all.map(({ id }) => id).join()}`;
    const known = this.#known.get(key);
    if (known !== undefined) return known;
    const exchange = { id: this.#known.size, request: request.value, responses: all };
    this.#known.set(key, exchange);
    return exchange;
  }
}
