import { methodByPath, type TenantScope } from "../../calls/method-table.ts";
import { RpcError } from "../../calls/status.ts";
import {
  allowedTenantIds,
  type Caller,
  mayAccessTenant,
} from "../../configuration/callers/caller.ts";
import type { Precondition } from "../../store/commands/common.ts";

/** Throws `CALLER_NOT_ALLOWED` if the caller's roles or tenants do not allow this call. */
export function authorize(caller: Caller, path: string, request: unknown): void {
  const row = methodByPath(path);
  if (row?.roles.some((role) => caller.roles.has(role)) !== true) {
    throw notAllowed(
      row === undefined
        ? "No role may call this method; do not retry"
        : `This method needs the role ${row.roles.join(" or ")}, which the caller ${caller.name} lacks; ` +
            "grant it in the authority's configuration before retrying",
    );
  }
  if (caller.tenants !== undefined) {
    const anyTenant = tenantIdIn(request) === "" ? fieldOf(request, "anyTenant") : undefined;
    if (anyTenant === undefined) requireTenants(caller, row.tenants, request);
    else requireTenants(caller, "filter", anyTenant);
  }
}

/** Throws `CALLER_NOT_ALLOWED` if the caller may not access the tenant. */
export function requireTenant(caller: Caller, tenantId: string): void {
  if (!mayAccessTenant(caller, tenantId)) {
    throw notAllowed(
      "The request must name a tenant that the caller may access; correct the tenant or the " +
        "caller's configuration before retrying",
    );
  }
}

/**
 * Returns the tenants whose events a caller receives, or undefined for all tenants. `requested`
 * lists the requested tenants. If it is empty, the caller gets all tenants that it may access.
 */
export function tenantsToWatch(
  { tenants }: Caller,
  requested: readonly string[],
): readonly string[] | undefined {
  return requested.length > 0 ? requested : tenants && [...tenants].sort();
}

/** True if the stream covers the same tenants under the caller's old and new permissions. */
export function hasSameAccess(request: unknown, before: Caller, now: Caller): boolean {
  const requested = tenantIdsIn(request);
  const [tenantsBefore, tenantsNow] = [before, now].map((caller) =>
    tenantsToWatch(caller, requested),
  );
  return JSON.stringify(tenantsBefore) === JSON.stringify(tenantsNow);
}

function requireTenants(caller: Caller, scope: TenantScope, request: unknown): void {
  switch (scope) {
    case "field":
    case "optional":
      // An empty id matches no tenant, so a caller that is limited to some tenants must name one.
      requireTenant(caller, tenantIdIn(request));
      return;
    case "filter":
      for (const tenantId of tenantIdsIn(request)) requireTenant(caller, tenantId);
      return;
    case "deployment":
      throw notAllowed("This method needs a caller with access to all tenants; do not retry");
    case "items":
    case "record":
  }
}

function tenantIdIn(request: unknown): string {
  const value = fieldOf(request, "tenantId");
  return typeof value === "string" ? value : "";
}

function tenantIdsIn(request: unknown): readonly string[] {
  const value = fieldOf(request, "tenantIds");
  // Map a malformed value to the empty id, which no restricted caller may access.
  return Array.isArray(value) ? value.map((id) => (typeof id === "string" ? id : "")) : [""];
}

export function fieldOf(request: unknown, name: string): unknown {
  return typeof request === "object" && request !== null ? Reflect.get(request, name) : undefined;
}

function notAllowed(message: string): RpcError {
  return new RpcError("CALLER_NOT_ALLOWED", message);
}

/** The request fields that state who must own the session. */
interface OwnerFields {
  /** If empty, the session may belong to any tenant that the caller can access. */
  readonly tenantId: string;
  /** The request rules allow a subject only together with a tenant. */
  readonly subject?: string | undefined;
}

/**
 * Builds the ownership check for a request that identifies a session by id or token. The session
 * must belong to a tenant that the caller may access and, if the request names a tenant, to that
 * one. Returns undefined if any session qualifies.
 */
export function preconditionOf(
  caller: Caller,
  { tenantId, subject }: OwnerFields,
): Precondition | undefined {
  const tenantIds = allowedTenantIds(caller, tenantId);
  return tenantIds && { tenantIds, subject };
}
