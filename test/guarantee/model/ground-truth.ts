import type { AuthorityView } from "./components/authority.ts";

/** What has actually happened and how long ago, which no client knows. Instances are interned. */
export interface GroundTruth {
  readonly id: number;
  /** The ticks since each event was committed, in commit order. */
  readonly ages: readonly number[];
  /** The ticks since each session ended, or `NEVER_ENDED` or `REVOCATION_LOST` while it is live. */
  readonly ended: readonly number[];
}

export const NEVER_ENDED = -1;

const REVOCATION_LOST = -2;

/** Interns ground truths. All ages above `ageMax` are treated as equal. */
export class GroundTruths {
  readonly #ageMax: number;
  readonly #known = new Map<string, GroundTruth>();
  readonly #afterTick = new Map<GroundTruth, GroundTruth>();

  constructor(ageMax: number) {
    this.#ageMax = ageMax;
  }

  of(ages: readonly number[], ended: readonly number[]): GroundTruth {
    const key = `${ages.join()}|${ended.join()}`;
    const known = this.#known.get(key);
    if (known !== undefined) return known;
    const truth = { id: this.#known.size, ages, ended };
    this.#known.set(key, truth);
    return truth;
  }

  afterTick(truth: GroundTruth): GroundTruth {
    const known = this.#afterTick.get(truth);
    if (known !== undefined) return known;
    const ages = truth.ages.map((age) => Math.min(age + 1, this.#ageMax));
    const ended = truth.ended.map((age) => (age < 0 ? age : Math.min(age + 1, this.#ageMax)));
    const afterTick = this.of(ages, ended);
    this.#afterTick.set(truth, afterTick);
    return afterTick;
  }

  after(truth: GroundTruth, before: AuthorityView, now: AuthorityView): GroundTruth {
    if (before === now) return truth;
    const fresh = now.committed.slice(before.committed.length);
    return this.of(
      [...truth.ages, ...fresh.map(() => 0)],
      truth.ended.map((age, index) => {
        if (now.statuses[index] === "revoked") return Math.max(age, 0);
        return age === NEVER_ENDED ? NEVER_ENDED : REVOCATION_LOST;
      }),
    );
  }
}
