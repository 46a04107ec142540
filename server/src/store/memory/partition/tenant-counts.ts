/**
 * The sessions of each tenant whose end is not written. Those that a cutoff of the whole tenant
 * ended stay in the count until their ends are written, which takes a while; they are known by
 * their number and taken off at once.
 */
export class TenantCounts {
  readonly #counted = new Map<string, number>();
  readonly #discounted = new Map<string, number>();
  #total = 0;

  /** All that count, those of every tenant together. */
  get total(): number {
    return this.#total;
  }

  /** Counts a tenant's sessions with those that were taken off. */
  countedOf(tenantKey: string): number {
    return this.#counted.get(tenantKey) ?? 0;
  }

  /** Counts a tenant's sessions without those that were taken off. */
  liveOf(tenantKey: string): number {
    return (this.#counted.get(tenantKey) ?? 0) - (this.#discounted.get(tenantKey) ?? 0);
  }

  /** Adds a session. */
  add(tenantKey: string): void {
    change(this.#counted, tenantKey, 1);
    this.#total += 1;
  }

  /** Removes a session, which may be one that was taken off before. */
  remove(tenantKey: string, isDiscounted: boolean): void {
    change(this.#counted, tenantKey, -1);
    this.#total -= 1;
    if (isDiscounted) change(this.#discounted, tenantKey, -1);
  }

  /** Takes off all sessions of a tenant: a cutoff has ended every one of them. */
  discount(tenantKey: string): void {
    const counted = this.#counted.get(tenantKey);
    if (counted !== undefined) this.#discounted.set(tenantKey, counted);
  }
}

function change(counts: Map<string, number>, key: string, by: 1 | -1): void {
  const count = (counts.get(key) ?? 0) + by;
  if (count <= 0) {
    counts.delete(key);
  } else {
    counts.set(key, count);
  }
}
