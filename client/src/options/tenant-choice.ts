import { argumentError } from "../base/invalid-argument.js";
import { CLIENT } from "./client-options.js";

/**
 * Returns the tenant that a call is for: the one it named, or the only one that is served. No
 * `served` means all. Throws `InvalidArgumentError` for any other call: a tenant is never guessed.
 */
export function chooseTenant(served: readonly string[], named?: string): string {
  if (named === undefined) {
    const only = served[0];
    if (only !== undefined && served.length === 1) return only;
    throw argumentError(
      "tenantId",
      "Missing tenantId: this client serves several tenants. Select one with client.tenant(id)",
    );
  }
  if (served.length === 0) return CLIENT.tenantId(named, "tenantId");
  if (served.includes(named)) return named;
  throw argumentError(
    "tenantId",
    "Invalid tenantId: this client does not serve that tenant. " +
      "Check the tenantId or tenantIds option of createSessionClient",
  );
}

/** True if a tenant is among those served. No `served` means all. */
export function isServed(served: readonly string[], tenantId: string): boolean {
  return served.length === 0 ? tenantId !== "" : served.includes(tenantId);
}
