/** The time in which every replica hears of an incident mode, in ms. */
const HEARD_WITHIN_MS = 500;

/**
 * The staleness bound L as the authority tells it, which may change at any time. A higher one holds
 * at once. A lower one holds when no lease of the time before can be left: until then a cache may
 * accept for as long as it was granted.
 */
export class GrantedBound {
  #boundMs = 0;
  #lowerSinceMs: number | undefined;

  /** Takes the bound that was told at `nowMs`, and returns the one that holds. */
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
