import type { Tenants } from "../base/event.ts";

/**
 * The tenants for which the client has received every event up to its log position. A lease is
 * valid only for these tenants (P-109).
 *
 * If a request names tenants, the authority either covers exactly those or rejects it. Otherwise
 * the response covers the tenants that the caller may access on that instance at that moment, and
 * lists them.
 */
export class Coverage {
  readonly #hasFixedTenants: boolean;
  /** Undefined until the client has a log position. */
  #tenants: Tenants | undefined;

  constructor(tenantIds: readonly string[]) {
    this.#hasFixedTenants = tenantIds.length > 0;
    if (this.#hasFixedTenants) this.#tenants = tenantIds;
  }

  /** The number of covered tenants, or `"*"` for all. */
  get count(): number | "*" {
    return this.#tenants === "*" ? "*" : (this.#tenants?.length ?? 0);
  }

  includes(tenantId: string): boolean {
    return this.#tenants === "*" || this.#tenants?.includes(tenantId) === true;
  }

  /**
   * Records the tenants that a stream or Sync covers. Returns false if they differ from those of
   * the current position, which then cannot be continued. Without a report, no tenant counts as
   * covered.
   */
  update(reported: Tenants = []): boolean {
    if (this.#hasFixedTenants) return true;
    this.#tenants ??= reported;
    return keyOf(this.#tenants) === keyOf(reported);
  }

  /** Clears the reported coverage when the log position is discarded. */
  forget(): void {
    if (!this.#hasFixedTenants) this.#tenants = undefined;
  }
}

function keyOf(tenants: Tenants): string {
  return JSON.stringify(tenants === "*" ? tenants : [...tenants].sort());
}
