import type { AuthorityView } from "./components/authority.js";

/** All that has truly happened, and how long ago. No client knows it. Equal truths are one object. */
export interface Truth {
  readonly id: number;
  /** The steps of the clock since each event was committed, in that order. */
  readonly ages: readonly number[];
  /** The steps since each session ended; `NEVER` or `NO_MORE` while it lives. */
  readonly ended: readonly number[];
}

/** Nothing has ended the session. */
export const NEVER = -1;

/** The session had ended, and a failover lost its end. */
const NO_MORE = -2;

/** All truths that were met. */
export class Truths {
  readonly #ageMax: number;
  readonly #known = new Map<string, Truth>();
  readonly #older = new Map<Truth, Truth>();

  /** Ages above `ageMax` are alike. */
  constructor(ageMax: number) {
    this.#ageMax = ageMax;
  }

  /** Returns the one object for these ages. */
  of(ages: readonly number[], ended: readonly number[]): Truth {
    const key = `${ages.join()}|${ended.join()}`;
    const known = this.#known.get(key);
    if (known !== undefined) return known;
    const truth = { id: this.#known.size, ages, ended };
    this.#known.set(key, truth);
    return truth;
  }

  /** The truth a step of the clock later. */
  older(truth: Truth): Truth {
    const known = this.#older.get(truth);
    if (known !== undefined) return known;
    const ages = truth.ages.map((age) => Math.min(age + 1, this.#ageMax));
    const ended = truth.ended.map((age) => (age < 0 ? age : Math.min(age + 1, this.#ageMax)));
    const older = this.of(ages, ended);
    this.#older.set(truth, older);
    return older;
  }

  /** The truth after the authority has changed. */
  after(truth: Truth, before: AuthorityView, now: AuthorityView): Truth {
    if (before === now) return truth;
    const fresh = now.committed.slice(before.committed.length);
    return this.of(
      [...truth.ages, ...fresh.map(() => 0)],
      truth.ended.map((age, index) => {
        if (now.standings[index] === "revoked") return Math.max(age, 0);
        return age === NEVER ? NEVER : NO_MORE;
      }),
    );
  }
}
