import { readEnvironment } from "#server/configuration/environment/read-environment.ts";
import { describe, expect, it } from "vitest";

function read(url: string, settings: Readonly<Record<string, string>>) {
  const environment = Object.entries({ ...settings, URL: url }).map(
    ([name, value]) => [`COATCHECK_REDIS_${name}`, value] as const,
  );
  return readEnvironment(Object.fromEntries(environment)).redisLogin;
}

describe("the variables for logging in to Redis", () => {
  it("are all read", () => {
    const tls = { CERT: "/cert", KEY: "/key", SERVER_NAME: "redis.test" };
    const sentinel = { SENTINEL_USER: "watcher", SENTINEL_PASSWORD_FILE: "/password" };

    expect(read("rediss+sentinel://host/main", { ...tls, ...sentinel })).toEqual({
      certPath: "/cert",
      keyPath: "/key",
      serverName: "redis.test",
      sentinelUser: "watcher",
      sentinelPasswordPath: "/password",
    });
  });

  it.each([
    ["redis://host", { CERT: "/cert", KEY: "/key" }, "only applies to Redis over TLS"],
    ["redis://host", { SERVER_NAME: "redis.test" }, "only applies to Redis over TLS"],
    ["rediss://host", { CERT: "/cert" }, "set both"],
    ["rediss://host", { KEY: "/key" }, "set both"],
    ["rediss://host", { SERVER_NAME: "10.0.0.7" }, "must be a host name"],
    ["rediss://host", { SERVER_NAME: "redis.test:6379" }, "must be a host name"],
    ["redis://host", { SENTINEL_USER: "watcher" }, "only applies to Sentinels"],
    ["redis+cluster://host", { SENTINEL_PASSWORD_FILE: "/password" }, "only applies to Sentinels"],
  ])("are rejected for %s with %j", (url, settings, message) => {
    expect(() => read(url, settings)).toThrow(message);
  });
});
