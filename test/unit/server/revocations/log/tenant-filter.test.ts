import { createTenantFilter } from "#server/revocations/log/tenant-filter.ts";
import { describe, expect, it } from "vitest";

function entry(
  tenantId: string | undefined,
): Parameters<ReturnType<typeof createTenantFilter>["admits"]>[0] {
  return {
    revision: { partition: 0, generation: 1, sequence: 1 },
    atMs: 0,
    tenantId,
    bytes: new Uint8Array(),
  };
}

describe("createTenantFilter", () => {
  it("admits every tenant without a list, and no tenant with an empty list", () => {
    expect(createTenantFilter(undefined).admits(entry("any"))).toBe(true);
    expect(createTenantFilter([]).admits(entry("any"))).toBe(false);
    expect(createTenantFilter([]).admits(entry(undefined))).toBe(true);
  });

  it("admits only the named tenants and events for all tenants", () => {
    const filter = createTenantFilter(["a", "b"]);

    expect(["a", "b", undefined, "c", ""].map((id) => filter.admits(entry(id)))).toEqual([
      true,
      true,
      true,
      false,
      false,
    ]);
  });

  it("has one key for the same tenants in any order, and different keys for different ones", () => {
    expect(createTenantFilter(["b", "a", "a"]).key).toBe(createTenantFilter(["a", "b"]).key);
    expect(createTenantFilter(['a","b']).key).not.toBe(createTenantFilter(["a", "b"]).key);
    const keys = [undefined, [], [""], ["a"]].map((tenantIds) => createTenantFilter(tenantIds).key);
    expect(new Set(keys).size).toBe(keys.length);
  });
});
