import type { RingEntry } from "./event-ring.ts";

/** The tenants whose events a client receives (P-109). */
export type Coverage = "every-tenant" | readonly string[];

/** Selects the events that a client receives. */
export interface TenantFilter {
  /** A cache key that is the same for equal filters, so that their watchers can share frames. */
  readonly key: string;
  /** The tenants whose events pass the filter. */
  readonly coverage: Coverage;
  admits(entry: RingEntry): boolean;
}

const EVERY_TENANT: TenantFilter = { key: "", coverage: "every-tenant", admits: () => true };

/**
 * Creates the filter for these tenants. Undefined means every tenant, and an empty list means none.
 * An event that applies to all tenants passes every filter.
 */
export function createTenantFilter(tenantIds: readonly string[] | undefined): TenantFilter {
  if (tenantIds === undefined) {
    return EVERY_TENANT;
  }
  const admitted = new Set(tenantIds);
  return {
    // Use JSON, so that different lists of ids can never produce the same key.
    key: JSON.stringify([...admitted].sort()),
    coverage: [...admitted],
    admits: ({ tenantId }) => tenantId === undefined || admitted.has(tenantId),
  };
}
