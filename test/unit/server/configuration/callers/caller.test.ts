import {
  allowedTenantIds,
  type Caller,
  LOCAL_CALLER,
} from "#server/configuration/callers/caller.ts";
import { describe, expect, it } from "vitest";

const ACME: Caller = { name: "orders", roles: new Set(["issuer"]), tenants: new Set(["acme"]) };

describe("allowedTenantIds (S-28)", () => {
  it("never allows a single-tenant caller another tenant, whatever the request names", () => {
    expect(allowedTenantIds(ACME)).toEqual(["acme"]);
    expect(allowedTenantIds(ACME, "acme")).toEqual(["acme"]);
    expect(allowedTenantIds(ACME, "globex")).toEqual([]);
  });

  it("limits a caller of all tenants only if the request names a tenant", () => {
    expect(allowedTenantIds(LOCAL_CALLER)).toBeUndefined();
    expect(allowedTenantIds(LOCAL_CALLER, "globex")).toEqual(["globex"]);
  });
});
