/**
 * Counts each tenant's sessions whose end has not been recorded yet. After a cutoff revokes a whole
 * tenant, recording the end of each session takes a while. A second counter holds the number of
 * those "discounted" sessions, so that `liveCount` excludes them immediately.
 */
export class TenantCounts {
  readonly #counted = new Map<string, number>();
  readonly #discounted = new Map<string, number>();
  #total = 0;

  /** The number of sessions of all tenants, including those that a tenant cutoff has revoked. */
  get total(): number {
    return this.#total;
  }

  /** Counts a tenant's sessions, including those that a tenant cutoff has revoked. */
  totalCount(tenantKey: string): number {
    return this.#counted.get(tenantKey) ?? 0;
  }

  /** Counts a tenant's sessions, excluding those that a tenant cutoff has revoked. */
  liveCount(tenantKey: string): number {
    return (this.#counted.get(tenantKey) ?? 0) - (this.#discounted.get(tenantKey) ?? 0);
  }

  /** Adds a session. */
  add(tenantKey: string): void {
    change(this.#counted, tenantKey, 1);
    this.#total += 1;
  }

  /**
   * Removes a session. `isDiscounted` is true if `discount` already excluded it from `liveCount`.
   */
  remove(tenantKey: string, isDiscounted: boolean): void {
    change(this.#counted, tenantKey, -1);
    this.#total -= 1;
    if (isDiscounted) change(this.#discounted, tenantKey, -1);
  }

  /**
   * Excludes all current sessions of a tenant from `liveCount`, because a cutoff has revoked them.
   */
  discount(tenantKey: string): void {
    const counted = this.#counted.get(tenantKey);
    if (counted !== undefined) this.#discounted.set(tenantKey, counted);
  }
}

function change(counts: Map<string, number>, key: string, delta: 1 | -1): void {
  const count = (counts.get(key) ?? 0) + delta;
  if (count <= 0) {
    counts.delete(key);
  } else {
    counts.set(key, count);
  }
}
