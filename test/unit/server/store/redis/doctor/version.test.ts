import { checkVersion } from "#server/store/redis/doctor/version.ts";
import { describe, expect, it } from "vitest";

describe("the minimum server version (S-38)", () => {
  it.each([
    ["redis", "6.2.20", "refuse"],
    ["redis", "7.0.15", "warn"],
    ["redis", "7.2.10", "refuse"],
    ["redis", "7.2.11", "ok"],
    ["redis", "7.4.5", "refuse"],
    ["redis", "7.4.6", "ok"],
    ["redis", "8.0.3", "refuse"],
    ["redis", "8.0.4", "ok"],
    ["redis", "8.2.1", "refuse"],
    ["redis", "8.2.2", "ok"],
    ["redis", "9.0.0", "ok"],
    ["valkey", "7.2.10", "refuse"],
    ["valkey", "8.0.6", "ok"],
    ["valkey", "8.1.3", "refuse"],
    ["valkey", "8.1.4", "ok"],
  ])("is for %s %s: %s", (name, version, level) => {
    // Valkey also reports itself as Redis 7.2.4.
    const info = new Map([
      ["redis_version", "7.2.4"],
      [`${name}_version`, version],
    ]);

    expect(checkVersion({ info })).toMatchObject({ check: "version", level });
  });

  it.each([
    ["6.2.13", "refuse"],
    ["7.2.7", "warn"],
    ["7.4.3", "warn"],
    ["8.0.2", "warn"],
    ["8.2.1", "warn"],
    ["8.2.2", "ok"],
  ])("is for Redis Enterprise %s: %s", (version, level) => {
    const info = new Map([["redis_version", version]]);

    expect(checkVersion({ info }, { isPatchedByProvider: true }).level).toBe(level);
  });

  it("is not met by a server that reports no version", () => {
    expect(checkVersion({ info: new Map() })).toMatchObject({ level: "refuse" });
  });
});
