/** The times that each thing may happen in one run. */
export interface Scope {
  /** A session is created. */
  readonly logins: number;
  /** A session is revoked. */
  readonly revocations: number;
  /** A subject's sessions are ended, all or all but one. */
  readonly logouts: number;
  /** A session changes, so that caches have to ask anew. */
  readonly changes: number;
  /** Another L is granted. */
  readonly grants: number;
  /** A partition fails over, with all its writes or without the last. */
  readonly failovers: number;
  /** Somebody remembers what a failover lost, and says it again. */
  readonly reassertions: number;
  /** The client asks about a token. */
  readonly questions: number;
  /** The validation stream breaks, and its requests wait to be written again. */
  readonly cuts: number;
  readonly syncs: number;
  /** The client opens a stream. */
  readonly streams: number;
  /** The clocks move on by a step. */
  readonly steps: number;
}

/** All that may still happen in a run, as one number: each kind of thing has a place of its own in it. */
export class Budget {
  readonly whole: number;
  readonly #places = new Map<keyof Scope, { readonly unit: number; readonly base: number }>();

  constructor(scope: Scope) {
    let unit = 1;
    let whole = 0;
    for (const [what, times] of Object.entries(scope) as [keyof Scope, number][]) {
      this.#places.set(what, { unit, base: times + 1 });
      whole += times * unit;
      unit *= times + 1;
    }
    this.whole = whole;
  }

  /** The times that a thing may still happen. */
  left(budget: number, what: keyof Scope): number {
    const { unit, base } = this.#placeOf(what);
    return Math.floor(budget / unit) % base;
  }

  /** The budget that is left when a thing has happened once more. */
  spend(budget: number, what: keyof Scope): number {
    return budget - this.#placeOf(what).unit;
  }

  #placeOf(what: keyof Scope): { readonly unit: number; readonly base: number } {
    const place = this.#places.get(what);
    if (place === undefined) throw new RangeError(`The scope has no ${what}`);
    return place;
  }
}
