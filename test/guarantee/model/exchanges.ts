import type { AuthorityInput, AuthorityOutput } from "./components/authority.js";

/** A question that only reads: it may be answered at any moment while it is on its way. */
export type Reading = Extract<AuthorityInput, { kind: "validate" | "sync" }>;

/** A validation request. */
export type Validate = Extract<Reading, { kind: "validate" }>;

/** An answer that the client may get. */
export type Answer = Extract<AuthorityOutput, { kind: "answer" | "synced" }>;

/** A question on its way. Equal ones are one object. */
export interface Exchange {
  readonly id: number;
  readonly reading: Reading;
  /** The answers that it may get: one for each state of the authority that it may have met. */
  readonly answers: readonly Interned<Answer>[];
}

/** An object with a number of its own, which equal ones share. */
interface Interned<T> {
  readonly id: number;
  readonly value: T;
}

/** Numbers things by what they say. */
export class Numbering<T> {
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

/** The exchanges that were met. */
export class Exchanges {
  readonly #known = new Map<string, Exchange>();

  /** A question with the answers that it may get so far; one more that is new, or not. */
  with(
    reading: Interned<Reading>,
    answers: readonly Interned<Answer>[],
    added?: Interned<Answer>,
  ): Exchange {
    const all =
      added === undefined || answers.includes(added)
        ? answers
        : [...answers, added].sort((one, other) => one.id - other.id);
    const key = `${reading.id}:${all.map(({ id }) => id).join()}`;
    const known = this.#known.get(key);
    if (known !== undefined) return known;
    const exchange = { id: this.#known.size, reading: reading.value, answers: all };
    this.#known.set(key, exchange);
    return exchange;
  }
}
