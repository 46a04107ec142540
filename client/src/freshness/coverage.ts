import type { Tenants } from "../base/event.js";

/**
 * The tenants whose events were left out of no range that led to the position. A lease is a proof
 * about these alone (P-109).
 *
 * A request that names tenants is answered for exactly those, or refused. One that names none is
 * answered for what the caller may see at that replica and that moment, and the answer says so.
 */
export class Coverage {
  readonly #isNamed: boolean;
  /** Undefined while there is no position. */
  #tenants: Tenants | undefined;

  constructor(named: readonly string[]) {
    this.#isNamed = named.length > 0;
    if (this.#isNamed) this.#tenants = named;
  }

  /** The number of tenants, unless it is all of them. */
  get count(): number | "*" {
    return this.#tenants === "*" ? "*" : (this.#tenants?.length ?? 0);
  }

  includes(tenantId: string): boolean {
    return this.#tenants === "*" || this.#tenants?.includes(tenantId) === true;
  }

  /**
   * Learns what a stream or a Sync covers. Returns false if it may not continue the position. An
   * authority of before does not say, and may have left out any tenant.
   */
  meet(reported: Tenants = []): boolean {
    if (this.#isNamed) return true;
    this.#tenants ??= reported;
    return keyOf(this.#tenants) === keyOf(reported);
  }

  /** Forgets what was told, together with the position. */
  forget(): void {
    if (!this.#isNamed) this.#tenants = undefined;
  }
}

function keyOf(tenants: Tenants): string {
  return JSON.stringify(tenants === "*" ? tenants : [...tenants].sort());
}
