import { formatBanner } from "#server/authority/banner.js";
import { readEnvironment } from "#server/configuration/environment/read-environment.js";
import { describe, expect, it } from "vitest";

function bannerFor(
  environment: NodeJS.ProcessEnv,
  address = "127.0.0.1:7443",
  isFromSource = true,
): string {
  return formatBanner({
    address,
    version: "0.0.0",
    config: readEnvironment(environment),
    hasCallers: false,
    isFromSource,
    isColoured: false,
  });
}

// `test/redis/pasted.redis.test.ts` pastes what it shows, `test/foreign/banner.test.ts` the grpcurl
// call.
describe("the banner", () => {
  it("says that the memory store forgets, and how to use Redis instead", () => {
    const banner = bannerFor({});

    expect(banner).toContain("MEMORY STORE: every session is gone when this process ends");
    expect(banner).toContain("\nCOATCHECK_REDIS_URL=redis://127.0.0.1:6379 npm start\n");
  });

  it("starts another replica on the same Redis and another port", () => {
    const banner = bannerFor({
      COATCHECK_REDIS_URL: "redis://redis.internal:6379/2",
      COATCHECK_NAMESPACE: "shop:",
    });

    expect(banner).not.toContain("MEMORY STORE");
    expect(banner).toContain(
      "\nCOATCHECK_LISTEN=127.0.0.1:7444 COATCHECK_REDIS_URL=redis://redis.internal:6379/2 " +
        "COATCHECK_NAMESPACE=shop: npm start\n",
    );
  });

  it("gives another replica a file of its own", () => {
    const banner = bannerFor({
      COATCHECK_REDIS_URL: "redis://redis",
      COATCHECK_ARCHIVE_FILE: "ended",
    });

    expect(banner).toContain("COATCHECK_ARCHIVE_FILE=ended-next ");
  });

  it("starts what comes next with the protection of this one, and on other ports", () => {
    const protection = {
      COATCHECK_LISTEN: "[::]:7443",
      COATCHECK_TLS_CERT: "/etc/it's/server.pem",
      COATCHECK_TLS_KEY: "server.key",
      COATCHECK_TLS_CLIENT_CA: "ca.pem",
      COATCHECK_CONFIG: "coatcheck.yaml",
      COATCHECK_METRICS_LISTEN: "9464",
    };

    const replica = bannerFor({ ...protection, COATCHECK_REDIS_URL: "redis://h:6379" });
    const onRedis = bannerFor({ ...protection, COATCHECK_LISTEN: "127.0.0.1:7443" });

    for (const shown of [replica, onRedis]) {
      expect(shown).toContain("COATCHECK_TLS_CERT='/etc/it'\\''s/server.pem' ");
      expect(shown).toContain("COATCHECK_TLS_CLIENT_CA=ca.pem ");
      expect(shown).toContain("COATCHECK_CONFIG=coatcheck.yaml ");
    }
    expect(replica).toContain("COATCHECK_LISTEN='[::]:7444' ");
    expect(replica).toContain("COATCHECK_METRICS_LISTEN=127.0.0.1:9465 ");
    expect(onRedis).toContain("COATCHECK_LISTEN=127.0.0.1:7443 COATCHECK_REDIS_URL=");
  });

  it.each([
    ["65535", "9464", [1024, 9465]],
    ["7443", "7444", [7445, 7446]],
    ["7443", "7442", [7444, 7445]],
    ["0", "0", [0, 0]],
  ])("gives a replica ports that exist and are free: %s and %s", (port, metrics, [own, others]) => {
    const banner = bannerFor({
      COATCHECK_REDIS_URL: "redis://h:6379",
      COATCHECK_LISTEN: `127.0.0.1:${port}`,
      COATCHECK_METRICS_LISTEN: `127.0.0.1:${metrics}`,
    });

    expect(banner).toContain(`COATCHECK_LISTEN=127.0.0.1:${own} `);
    expect(banner).toContain(`COATCHECK_METRICS_LISTEN=127.0.0.1:${others} `);
  });

  it.each([
    "redis://:hunter2@redis.internal:6379",
    "redis://redis.internal:6379?password=hunter2",
    "rediss+sentinel://user:hunter2@h1,h2/name",
  ])("never shows a password: %s", (url) => {
    const banner = bannerFor({ COATCHECK_REDIS_URL: url });

    expect(banner).not.toContain("hunter2");
    expect(banner).toContain('COATCHECK_REDIS_URL="${COATCHECK_REDIS_URL:?}" npm start');
  });

  it.each(["0.0.0.0:7443", "[::]:7443"])("names an address one can connect to, for %s", (all) => {
    const banner = bannerFor({}, all);

    expect(banner).toContain(`listens on ${all}`);
    expect(banner).toContain('target: "127.0.0.1:7443"');
    expect(banner).toContain("127.0.0.1:7443 coatcheck.v1.SessionService/CreateSession");
  });

  it("says the bound and gives the schema only where reflection is off", () => {
    expect(bannerFor({ COATCHECK_MAX_STALENESS: "1s" })).toContain("no cache is staler than 1 s");
    expect(bannerFor({})).toContain("-import-path proto");
    expect(bannerFor({ COATCHECK_REFLECTION: "1" })).not.toContain("-import-path");
  });

  it("points to the schema's package where it runs from an installed one", () => {
    expect(bannerFor({}, undefined, false)).toContain(
      "-import-path node_modules/@coatcheck/proto ",
    );
  });
});
