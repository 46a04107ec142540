/** The maximum number of times that each kind of action can occur in one run. */
export interface Scope {
  readonly logins: number;
  readonly revocations: number;
  /** Revocations of all of a subject's sessions, or of all but one. */
  readonly logouts: number;
  /** Session updates that invalidate caches. */
  readonly changes: number;
  /** Changes of the staleness bound L. */
  readonly grants: number;
  readonly failovers: number;
  /** Replays of revocations that a failover lost. */
  readonly replays: number;
  readonly validations: number;
  /** Failures of the validation stream, after which its requests must be resent. */
  readonly cuts: number;
  readonly syncs: number;
  readonly streams: number;
  readonly ticks: number;
}

/** Packs the remaining count of each action kind into one mixed-radix number. */
export class Budget {
  readonly initial: number;
  readonly #digits = new Map<keyof Scope, { readonly unit: number; readonly base: number }>();

  constructor(scope: Scope) {
    let unit = 1;
    let initial = 0;
    for (const [kind, count] of Object.entries(scope) as [keyof Scope, number][]) {
      this.#digits.set(kind, { unit, base: count + 1 });
      initial += count * unit;
      unit *= count + 1;
    }
    this.initial = initial;
  }

  left(budget: number, kind: keyof Scope): number {
    const { unit, base } = this.#digitOf(kind);
    return Math.floor(budget / unit) % base;
  }

  spend(budget: number, kind: keyof Scope): number {
    return budget - this.#digitOf(kind).unit;
  }

  #digitOf(kind: keyof Scope): { readonly unit: number; readonly base: number } {
    const digit = this.#digits.get(kind);
    if (digit === undefined) throw new RangeError(`The scope has no ${kind}`);
    return digit;
  }
}
