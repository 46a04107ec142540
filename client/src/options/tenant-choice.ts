import { argumentError } from "../base/invalid-argument.ts";
import { CLIENT } from "./client-options.ts";

/**
 * Returns the tenant of a call: the one it names, or else the client's only tenant. An empty
 * `served` list means all tenants. Throws `InvalidArgumentError` instead of guessing if the tenant
 * is ambiguous or not served.
 */
export function chooseTenant(served: readonly string[], requested?: string): string {
  if (requested === undefined) {
    const only = served[0];
    if (only !== undefined && served.length === 1) return only;
    throw argumentError(
      "tenantId",
      "Missing tenantId: this client serves several tenants. Select one with client.tenant(id)",
    );
  }
  if (served.length === 0) return CLIENT.tenantId(requested, "tenantId");
  if (served.includes(requested)) return requested;
  throw argumentError(
    "tenantId",
    "Invalid tenantId: this client does not serve that tenant. " +
      "Check the tenantId or tenantIds option of createSessionClient",
  );
}

/** True if the client serves the tenant. An empty `served` list means all tenants. */
export function isServed(served: readonly string[], tenantId: string): boolean {
  return served.length === 0 ? tenantId !== "" : served.includes(tenantId);
}
