import type { RingEntry } from "./event-ring.js";

/** The tenants whose events a receiver is told (P-109). */
export type Coverage = "every-tenant" | readonly string[];

/** The choice of events that a receiver asked for. */
export interface TenantFilter {
  /** Equal for equal filters, so that frames are shared. */
  readonly key: string;
  /** The tenants that it admits. */
  readonly coverage: Coverage;
  admits(entry: RingEntry): boolean;
}

const EVERY_TENANT: TenantFilter = { key: "", coverage: "every-tenant", admits: () => true };

/**
 * Creates the filter for these tenants. Undefined means every tenant, and an empty list means
 * none. An event that concerns all tenants passes every filter.
 */
export function createTenantFilter(tenantIds: readonly string[] | undefined): TenantFilter {
  if (tenantIds === undefined) {
    return EVERY_TENANT;
  }
  const admitted = new Set(tenantIds);
  return {
    // As JSON, so that no choice of ids makes two filters look the same.
    key: JSON.stringify([...admitted].sort()),
    coverage: [...admitted],
    admits: ({ tenantId }) => tenantId === undefined || admitted.has(tenantId),
  };
}
