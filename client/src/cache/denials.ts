import { BoundedMap } from "../base/bounded-map.js";
import type { Revision } from "../base/revision.js";

/** The number of tokens whose latest rejection is remembered. */
const DENIALS_MAX = 1_000;

/**
 * Orders responses: by the log revision that they reflect, and then by when their request was sent.
 */
export interface AnswerOrder {
  readonly asOf: Revision;
  readonly sentTick: number;
}

/**
 * The authority's latest rejection of each token, by digest. It keeps an older "valid" response
 * that is still in flight from being cached. Evicting a rejection is safe: such a response then
 * stays cached only until the revocation event arrives.
 */
export class Denials {
  readonly #denials = new BoundedMap<string, AnswerOrder>(DENIALS_MAX, () => undefined);

  get(digest: string): AnswerOrder | undefined {
    return this.#denials.get(digest);
  }

  /** Records a rejection. A MALFORMED response has no revision and is ignored. */
  note(digest: string, asOf: Revision | undefined, sentTick: number): void {
    if (asOf !== undefined) this.#denials.set(digest, { asOf, sentTick });
  }

  clear(): void {
    this.#denials.clear();
  }
}
