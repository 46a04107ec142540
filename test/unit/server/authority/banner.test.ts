import { formatBanner, logStartWarnings } from "#server/authority/banner.ts";
import { silentLog } from "#server/base/log.ts";
import { readEnvironment } from "#server/configuration/environment/read-environment.ts";
import { describe, expect, it } from "vitest";

type Started = Parameters<typeof formatBanner>[0];

function startedWith(environment: NodeJS.ProcessEnv, changes: Partial<Started> = {}): Started {
  return {
    address: "127.0.0.1:7443",
    version: "0.0.0",
    config: readEnvironment(environment),
    hasCallers: false,
    stalePrimaryWindowMs: 0,
    isFromSource: true,
    isColoured: false,
    ...changes,
  };
}

function bannerFor(environment: NodeJS.ProcessEnv, changes?: Partial<Started>): string {
  return formatBanner(startedWith(environment, changes));
}

function warningsFor(environment: NodeJS.ProcessEnv, changes?: Partial<Started>): string[] {
  const warnings: string[] = [];
  logStartWarnings(startedWith(environment, changes), {
    ...silentLog,
    warn: (_fields, message) => warnings.push(message),
  });
  return warnings;
}

// test/store/redis/pasted.redis.test.ts and test/external/foreign/banner.test.ts run the commands in the banner.
describe("the banner of the development default", () => {
  it("warns that the memory store loses sessions, and shows how to use Redis", () => {
    const banner = bannerFor({});

    expect(banner).toContain("MEMORY STORE: all sessions are lost when this process stops");
    expect(banner).toContain("\nCOATCHECK_REDIS_URL=redis://127.0.0.1:6379 npm start\n");
  });

  it("does not repeat its warnings in the log", () => {
    expect(warningsFor({})).toEqual([]);
  });

  it("repeats the other variables, quoted for a shell, in the command for Redis", () => {
    const banner = bannerFor({ COATCHECK_LISTEN: "[::1]:7443", COATCHECK_AUDIT_FILE: "/it's/a" });

    expect(banner).toContain(
      "\nCOATCHECK_LISTEN='[::1]:7443' COATCHECK_REDIS_URL=redis://127.0.0.1:6379 " +
        "COATCHECK_AUDIT_FILE='/it'\\''s/a' npm start\n",
    );
  });

  it("repeats no token and no control character of a variable", () => {
    const banner = bannerFor({ COATCHECK_AUDIT_FILE: `/a\u001b[31m\nb/cc1_${"0".repeat(73)}` });

    expect(banner).toContain(" COATCHECK_AUDIT_FILE='/a\u00b7[31m\u00b7b/[redacted]' npm start\n");
  });

  it("shows the staleness bound", () => {
    expect(bannerFor({ COATCHECK_MAX_STALENESS: "1s" })).toContain("a staleness bound of 1 s");
  });

  it("passes the .proto file to grpcurl only if reflection is off", () => {
    expect(bannerFor({ COATCHECK_REFLECTION: "0" })).toContain("-import-path proto");
    expect(bannerFor({})).not.toContain("-import-path");
  });

  it("finds the .proto file in node_modules if the server is an installed package", () => {
    expect(bannerFor({ COATCHECK_REFLECTION: "0" }, { isFromSource: false })).toContain(
      "-import-path node_modules/@coatcheck/proto ",
    );
  });
});

describe("the start-up output of a configured authority", () => {
  it.each([
    "redis://:hunter2@redis.internal:6379",
    "redis://redis.internal:6379?password=hunter2",
    "rediss+sentinel://user:hunter2@h1,h2/name",
  ])("is one line without the Redis URL %s", (url) => {
    expect(bannerFor({ COATCHECK_REDIS_URL: url, COATCHECK_NAMESPACE: "shop:" })).toBe(
      "Coatcheck 0.0.0 listens on 127.0.0.1:7443, " +
        "with sessions in Redis (key prefix shop:) and a staleness bound of 3 s\n",
    );
  });

  it("has no warning with Redis and callers", () => {
    expect(warningsFor({ COATCHECK_REDIS_URL: "redis://h" }, { hasCallers: true })).toEqual([]);
  });

  it.each([
    [undefined, "90m", 1],
    ["off", "90m", 1],
    ["15m", "90m", 0],
    ["15m", undefined, 0],
    [undefined, "off", 0],
  ])("with eviction of unused %s and idle %s has %d warnings", (unused, idle, count) => {
    const environment = {
      COATCHECK_REDIS_URL: "redis://h",
      ...(unused !== undefined && { COATCHECK_EVICT_UNUSED_SESSIONS_AFTER: unused }),
      ...(idle !== undefined && { COATCHECK_EVICT_IDLE_SESSIONS_AFTER: idle }),
    };

    expect(warningsFor(environment, { hasCallers: true })).toEqual(
      Array(count).fill(expect.stringMatching(/carts.* 90m\..*IDLE_SESSIONS_AFTER=off/)),
    );
  });

  it("warns that the network has full access to a non-loopback address without callers", () => {
    const warnings = warningsFor({
      COATCHECK_LISTEN: "0.0.0.0:7443",
      COATCHECK_REDIS_URL: "redis://h",
      COATCHECK_DANGEROUS_PLAINTEXT: "1",
    });

    expect(warnings).toEqual([
      expect.stringContaining("every program that reaches this address has full access"),
    ]);
  });
});
