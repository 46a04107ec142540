/** The time within which every authority instance learns of an incident mode change, in ms. */
const HEARD_WITHIN_MS = 500;

/**
 * Tracks the staleness bound L, which the authority may change at any time. A higher bound applies
 * immediately. A lower bound applies only after all leases granted under the old bound have
 * expired.
 */
export class GrantedBound {
  #boundMs = 0;
  #lowerSinceMs: number | undefined;

  /** Records the bound that the authority granted at `nowMs`, and returns the bound in effect. */
  record(grantedMs: number, nowMs: number): number {
    if (grantedMs < this.#boundMs) {
      this.#lowerSinceMs ??= nowMs;
      if (nowMs - this.#lowerSinceMs <= this.#boundMs + HEARD_WITHIN_MS) return this.#boundMs;
    }
    this.#boundMs = grantedMs;
    this.#lowerSinceMs = undefined;
    return grantedMs;
  }
}
