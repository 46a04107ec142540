import {
  allowedTenantIds,
  type Caller,
  LOCAL_CALLER,
} from "#server/configuration/callers/caller.js";
import { describe, expect, it } from "vitest";

const ACME: Caller = { name: "orders", roles: new Set(["issuer"]), tenants: new Set(["acme"]) };

describe("the tenants that a record is compared with (S-28)", () => {
  it("of a caller of one tenant are that one, whatever a request names", () => {
    expect(allowedTenantIds(ACME)).toEqual(["acme"]);
    expect(allowedTenantIds(ACME, "acme")).toEqual(["acme"]);
    expect(allowedTenantIds(ACME, "globex")).toEqual([]);
  });

  it("of a caller of every tenant are the one that a request names, or any", () => {
    expect(allowedTenantIds(LOCAL_CALLER)).toBeUndefined();
    expect(allowedTenantIds(LOCAL_CALLER, "globex")).toEqual(["globex"]);
  });
});
