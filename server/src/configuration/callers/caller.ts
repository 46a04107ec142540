/**
 * The roles of callers. `calls/method-table.ts` lists the roles that each method needs.
 * `private-reader` grants no method, but lets a caller of GetSession set `include_private`.
 */
export const ROLES = [
  "issuer",
  "validator",
  "revoker",
  "auditor",
  "admin",
  "private-reader",
  "privacy",
] as const;

export type Role = (typeof ROLES)[number];

/** An authenticated service that calls the authority. */
export interface Caller {
  /** The name in logs, limits and the audit. Unique in a configuration. */
  readonly name: string;
  readonly roles: ReadonlySet<Role>;
  /** The tenants that the caller may access, or undefined for all. */
  readonly tenants: ReadonlySet<string> | undefined;
}

/**
 * The identity of every call if no callers are configured. It has all permissions, which is why the
 * authority then listens only on loopback by default.
 */
export const LOCAL_CALLER: Caller = {
  name: "local",
  roles: new Set(ROLES),
  tenants: undefined,
};

export function mayAccessTenant({ tenants }: Caller, tenantId: string): boolean {
  return tenants === undefined || tenants.has(tenantId);
}

/**
 * Returns the tenants that a session must belong to for the store to act on it. Returns undefined
 * if the caller may access all tenants and names none, and an empty list if it names a tenant that
 * it may not access.
 */
export function allowedTenantIds(
  caller: Caller,
  requestedTenantId = "",
): readonly string[] | undefined {
  if (requestedTenantId !== "") {
    return mayAccessTenant(caller, requestedTenantId) ? [requestedTenantId] : [];
  }
  return caller.tenants === undefined ? undefined : [...caller.tenants];
}
