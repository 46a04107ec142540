import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { readEnvironment } from "#server/configuration/environment/read-environment.ts";
import { describe, expect, it } from "vitest";

import { testFolder } from "../../../../kit/process/test-folder.ts";

describe("readEnvironment", () => {
  it("has defaults that are safe on any machine", () => {
    expect(readEnvironment({ PATH: "/bin" })).toEqual({
      listen: { host: "127.0.0.1", port: 7443 },
      redisUrl: undefined,
      namespace: "cc:",
      reflection: undefined,
      auditPath: undefined,
      noAudit: false,
      noWriteStreams: false,
      logLevel: "info",
      maxStalenessMs: 3000,
      dangerousPlaintext: false,
      dangerousRedis: false,
      tls: undefined,
      redisLogin: {},
      redisSafety: { replicas: undefined, skippedChecks: [] },
      configurationPath: undefined,
      given: {},
    });
  });

  it("reads every variable", () => {
    const environment = {
      COATCHECK_LISTEN: "[::1]:0",
      COATCHECK_REDIS_URL: "rediss+cluster://h1:6379,h2:6379",
      COATCHECK_NAMESPACE: "prod:",
      COATCHECK_REFLECTION: "1",
      COATCHECK_AUDIT_FILE: "/var/log/coatcheck/audit.jsonl",
      COATCHECK_NO_AUDIT: "1",
      COATCHECK_NO_WRITE_STREAMS: "1",
      COATCHECK_ARCHIVE_FILE: "/var/lib/ended.jsonl",
      COATCHECK_LOG_LEVEL: "debug",
      COATCHECK_MAX_STALENESS: "10s",
      COATCHECK_DANGEROUS_PLAINTEXT: "1",
      COATCHECK_DANGEROUS_REDIS: "1",
      COATCHECK_TLS_CERT: "/tls/cert.pem",
      COATCHECK_TLS_KEY: "/tls/key.pem",
      COATCHECK_TLS_CLIENT_CA: "/tls/ca.pem",
      COATCHECK_REDIS_CA: "/tls/redis.pem",
      COATCHECK_REDIS_PASSWORD_FILE: "/tls/redis.password",
      COATCHECK_CONFIG: "/etc/coatcheck.yaml",
    };
    const config = readEnvironment(environment);

    expect(config).toEqual({
      listen: { host: "::1", port: 0 },
      redisUrl: "rediss+cluster://h1:6379,h2:6379",
      namespace: "prod:",
      reflection: true,
      auditPath: "/var/log/coatcheck/audit.jsonl",
      noAudit: true,
      noWriteStreams: true,
      archivePath: "/var/lib/ended.jsonl",
      logLevel: "debug",
      maxStalenessMs: 10_000,
      dangerousPlaintext: true,
      dangerousRedis: true,
      tls: { certPath: "/tls/cert.pem", keyPath: "/tls/key.pem", clientCaPath: "/tls/ca.pem" },
      redisLogin: { caPath: "/tls/redis.pem", passwordPath: "/tls/redis.password" },
      redisSafety: { replicas: undefined, skippedChecks: [] },
      configurationPath: "/etc/coatcheck.yaml",
      given: environment,
    });
    expect(Object.isFrozen(config)).toBe(true);
  });

  it.each([
    ["COATCHECK_PORT", "tcp://10.3.104.46:7443"],
    ["COATCHECK_SERVICE_HOST", "10.3.104.46"],
    ["COATCHECK_SERVICE_HOST", "fd00::1"],
    ["COATCHECK_SERVICE_PORT", "7443"],
    ["COATCHECK_SERVICE_PORT_GRPC", "7443"],
    ["COATCHECK_PORT_7443_TCP", "tcp://10.3.104.46:7443"],
    ["COATCHECK_PORT_7443_TCP_PROTO", "tcp"],
    ["COATCHECK_PORT_7443_TCP_PORT", "7443"],
    ["COATCHECK_PORT_7443_TCP_ADDR", "10.3.104.46"],
    ["COATCHECK_METRICS_PORT", "tcp://10.3.104.47:9464"],
    ["COATCHECK_METRICS_SERVICE_HOST", "10.3.104.47"],
  ])("ignores the variables that Kubernetes sets for a Service: %s=%s", (name, value) => {
    expect(readEnvironment({ [name]: value })).toEqual(readEnvironment({}));
  });

  it.each([
    ["COATCHECK_PORT", "7443"],
    ["COATCHECK_LISTEN_PORT", "7443"],
    ["COATCHECK_SERVICE_HOST", "authority.internal"],
    ["COATCHECK_METRIC_LISTEN", "tcp://10.3.104.46:7443"],
    ["COATCHECK_PORT_TCP", "tcp"],
  ])(
    "rejects a variable that only resembles a Kubernetes Service variable: %s=%s",
    (name, value) => {
      expect(() => readEnvironment({ [name]: value })).toThrow(
        `Unknown environment variable ${name}.`,
      );
    },
  );

  it.each([
    ["1s", 1000],
    ["3s", 3000],
    ["5s", 5000],
    ["1.5 S", 1500],
    ["1m", 60_000],
    ["750ms", 750],
    ["500", 500],
    ["60000", 60_000],
  ])("accepts %s as the staleness bound", (text, expected) => {
    expect(readEnvironment({ COATCHECK_MAX_STALENESS: text }).maxStalenessMs).toBe(expected);
  });

  it.each([
    ["COATCHECK_EVICT_UNUSED_SESSIONS_AFTER", "evictUnusedAfterMs"],
    ["COATCHECK_EVICT_IDLE_SESSIONS_AFTER", "evictIdleAfterMs"],
  ])("reads %s, which needs a unit and at least a minute", (name, key) => {
    expect(readEnvironment({ [name]: "15m" })).toMatchObject({ [key]: 900_000 });
    for (const text of ["15", "0", "59s", ""])
      expect(() => readEnvironment({ [name]: text })).toThrow("a duration of at least 1m");
  });

  describe.each([
    "COATCHECK_EVICT_UNUSED_SESSIONS_AFTER",
    "COATCHECK_EVICT_IDLE_SESSIONS_AFTER",
    "COATCHECK_METRICS_LISTEN",
    "COATCHECK_HEALTH_LISTEN",
    "COATCHECK_VOTER",
    "COATCHECK_REDIS_DURABILITY",
    "COATCHECK_REDIS_TEMPORARY_REPLICAS",
    "COATCHECK_REDIS_SKIP_CHECKS",
  ])("the optional feature %s", (name) => {
    const redis = { COATCHECK_REDIS_URL: "redis://127.0.0.1", COATCHECK_REDIS_REPLICAS: "1" };

    it.each(["off", "OFF", '"off"\r', "false", "no"])("is turned off by %j", (text) => {
      expect(readEnvironment({ [name]: text })).toEqual(readEnvironment({}));
      expect(readEnvironment({ ...redis, [name]: text })).toEqual(readEnvironment(redis));
    });

    it("names off in the error for an invalid value", () => {
      // An empty list of checks is valid.
      const text = name.endsWith("CHECKS") ? "all" : "";

      expect(() => readEnvironment({ ...redis, [name]: text })).toThrow(
        new RegExp(`^Cannot set ${name} to "${text}": it must be .*, or off$`),
      );
    });
  });

  it("does not let off remove a protection or the store", () => {
    const tls = { COATCHECK_TLS_CERT: "a.pem", COATCHECK_TLS_KEY: "a.key" };

    expect(
      readEnvironment({ ...tls, COATCHECK_TLS_CLIENT_CA: "off", COATCHECK_CONFIG: "off" }),
    ).toMatchObject({ tls: { clientCaPath: "off" }, configurationPath: "off" });
    expect(() => readEnvironment({ COATCHECK_REDIS_URL: "off" })).toThrow("must begin with redis");
  });

  it("takes off as a path, which may hold the data of an earlier release", () => {
    expect(readEnvironment({ COATCHECK_AUDIT_FILE: "off" }).auditPath).toBe("off");
  });

  it.each(["499", "60001", "61s", "0", "-1", "3 x", "1e3", ""])(
    "refuses %j as the staleness bound",
    (text) => {
      expect(() => readEnvironment({ COATCHECK_MAX_STALENESS: text })).toThrow(
        `Cannot set COATCHECK_MAX_STALENESS to ${JSON.stringify(text)}: it must be a duration from 500ms to 1m`,
      );
    },
  );

  it.each(["7443", "127.0.0.1", "127.0.0.1:65536", "::1:7443", "a b:1", ":1", "127.0.0.1:x"])(
    "refuses to listen on %j",
    (text) => {
      expect(() => readEnvironment({ COATCHECK_LISTEN: text })).toThrow(
        `Cannot set COATCHECK_LISTEN to ${JSON.stringify(text)}`,
      );
    },
  );

  it("rejects a non-loopback address without TLS, unless COATCHECK_DANGEROUS_PLAINTEXT is set (S-25)", () => {
    const everywhere = {
      COATCHECK_LISTEN: "0.0.0.0:7443",
      COATCHECK_REDIS_URL: "redis://127.0.0.1:6379",
    };

    expect(() => readEnvironment(everywhere)).toThrow("COATCHECK_DANGEROUS_PLAINTEXT=1");
    expect(readEnvironment({ ...everywhere, COATCHECK_DANGEROUS_PLAINTEXT: "1" }).listen.host).toBe(
      "0.0.0.0",
    );
  });

  it("rejects a non-loopback address for the memory store, even with COATCHECK_DANGEROUS_PLAINTEXT", () => {
    const everywhere = { COATCHECK_LISTEN: "0.0.0.0:7443", COATCHECK_DANGEROUS_PLAINTEXT: "1" };

    expect(() => readEnvironment(everywhere)).toThrow(
      "the memory store can only be used on a loopback address",
    );
  });

  it.each(["127.0.0.1.evil.example:1", "localhost.evil.example:1", "1127.0.0.1:1"])(
    "does not treat %s as a loopback address",
    (listen) => {
      expect(() => readEnvironment({ COATCHECK_LISTEN: listen })).toThrow(
        "a non-loopback address needs TLS",
      );
    },
  );

  it("refuses a variable it does not know, and names it", () => {
    expect(() => readEnvironment({ COATCHECK_MAX_STALENES: "1s" })).toThrow(
      "Unknown environment variable COATCHECK_MAX_STALENES. Valid variables: COATCHECK_LISTEN, ",
    );
  });

  it("ignores the COATCHECK_TEST_ variables of the test suite", () => {
    expect(() => readEnvironment({ COATCHECK_TEST_REDIS_URL: "x" })).not.toThrow();
  });

  it.each([
    [{ COATCHECK_TLS_CERT: "/cert" }],
    [{ COATCHECK_TLS_KEY: "/key" }],
    [{ COATCHECK_TLS_CLIENT_CA: "/ca" }],
    [{ COATCHECK_TLS_CERT: "/cert", COATCHECK_TLS_CLIENT_CA: "/ca" }],
  ])("rejects the incomplete TLS settings %j", (variables) => {
    expect(() => readEnvironment(variables)).toThrow(
      "COATCHECK_TLS_CERT and COATCHECK_TLS_KEY must both be set",
    );
  });

  it("rejects COATCHECK_REDIS_CA if the Redis URL does not use TLS (S-25)", () => {
    const variables = { COATCHECK_REDIS_CA: "/ca", COATCHECK_REDIS_URL: "redis://127.0.0.1" };

    expect(() => readEnvironment(variables)).toThrow(
      "COATCHECK_REDIS_URL must begin with rediss://",
    );
  });

  it.each([
    ["redis+sentinel://127.0.0.1/main", "rediss+sentinel://"],
    ["redis+cluster://127.0.0.1", "rediss+cluster://"],
  ])("keeps the topology of %s when it asks for a TLS URL", (url, scheme) => {
    const variables = { COATCHECK_REDIS_CA: "/ca", COATCHECK_REDIS_URL: url };

    expect(() => readEnvironment(variables)).toThrow(`must begin with ${scheme}`);
  });

  it("states the range of COATCHECK_REDIS_MIN_REPLICAS without Markdown", () => {
    const variables = { COATCHECK_REDIS_REPLICAS: "1", COATCHECK_REDIS_MIN_REPLICAS: "2" };

    expect(() => readEnvironment(variables)).toThrow(
      /from 1 to the value of COATCHECK_REDIS_REPLICAS$/,
    );
  });

  it.each([
    ["no Redis", undefined],
    ["one password in the URL", "redis://hunter2@10.0.0.1"],
    ["a user and a password in the URL", "rediss://rt:hunter2@10.0.0.1:6379/1"],
    ["a password with odd characters", "redis+cluster://:hun:ter:2@10.0.0.1"],
  ])("rejects a password file combined with %s, and quotes no password (S-49)", (_, url) => {
    const variables = {
      COATCHECK_REDIS_PASSWORD_FILE: "/run/secrets/redis",
      ...(url === undefined ? {} : { COATCHECK_REDIS_URL: url }),
    };

    expect(() => readEnvironment(variables)).toThrow("Cannot use COATCHECK_REDIS_PASSWORD_FILE");
    expect(() => readEnvironment(variables)).not.toThrow(/hun/);
  });

  it.each(["redis://10.0.0.1", "rediss://rt:@10.0.0.1", "redis+sentinel://h1,h2/main"])(
    "accepts a password file with the URL %s",
    (url) => {
      const variables = {
        COATCHECK_REDIS_PASSWORD_FILE: "/run/secrets/redis",
        COATCHECK_REDIS_URL: url,
      };

      expect(readEnvironment(variables).redisLogin.passwordPath).toBe("/run/secrets/redis");
    },
  );

  it("never quotes a Redis URL, which may carry a password (INC-15)", () => {
    const url = "redsi://user:hunter2@10.0.0.1:6379";

    expect(() => readEnvironment({ COATCHECK_REDIS_URL: url })).toThrow(
      expect.not.stringContaining("hunter2") as Error,
    );
  });

  it.each([
    ["COATCHECK_REFLECTION", "maybe", "0 or 1"],
    ["COATCHECK_LOG_LEVEL", "loud", "one of debug, info, warn, error, silent"],
    ["COATCHECK_NAMESPACE", "a{b}:", "1 to 32 characters from"],
  ])(
    "names the variable, its value and the allowed values if %s is invalid",
    (name, value, bound) => {
      expect(() => readEnvironment({ [name]: value })).toThrow(
        `Cannot set ${name} to ${JSON.stringify(value)}: it must be ${bound}`,
      );
    },
  );
});

describe("environment variables with common formatting variations", () => {
  const CLEAN = {
    COATCHECK_REDIS_URL: "rediss://rt:@127.0.0.1:6379/1",
    COATCHECK_LISTEN: "127.0.0.1:7000",
    COATCHECK_NAMESPACE: "Prod:",
    COATCHECK_REFLECTION: "1",
    COATCHECK_METRICS_LISTEN: "9464",
    COATCHECK_LOG_LEVEL: "warn",
    COATCHECK_MAX_STALENESS: "5s",
    COATCHECK_AUDIT_FILE: "/missing/audit.jsonl",
    COATCHECK_REDIS_PASSWORD_FILE: "/missing/password",
    COATCHECK_CONFIG: "/missing/coatcheck.yaml",
  };

  it.each<[string, (name: string, value: string) => [string, string]]>([
    ["a CR", (name, value) => [name, `${value}\r`]],
    ["spaces", (name, value) => [name, ` ${value} \n`]],
    ["quotes", (name, value) => [name, `"${value}"\r`]],
    ["a byte-order mark", (name, value) => [`\ufeff${name}`, value]],
  ])("mean the same with %s from an env file", (_, write) => {
    const written = Object.entries(CLEAN).map(([name, value]) => write(name, value));

    expect(readEnvironment(Object.fromEntries(written))).toEqual(readEnvironment(CLEAN));
  });

  it.each([
    ...["TRUE", "true", "Yes", "on"].map((text) => [text, true] as const),
    ...["FALSE", "no", "Off"].map((text) => [text, false] as const),
  ])("read the flag %s as %s", (text, expected) => {
    expect(readEnvironment({ COATCHECK_NO_AUDIT: text }).noAudit).toBe(expected);
  });

  it("ignore the case of a log level and of a URL's scheme, but not of its password", () => {
    const environment = { COATCHECK_LOG_LEVEL: "WARNING", COATCHECK_REDIS_URL: "REDIS://:PW@h" };

    expect(readEnvironment(environment)).toMatchObject({
      logLevel: "warn",
      redisUrl: "redis://:PW@h",
    });
  });

  it("keep a path whose file really ends in a space", () => {
    const folder = testFolder();
    const path = join(folder, "audit ");
    writeFileSync(path, "");

    expect(readEnvironment({ COATCHECK_AUDIT_FILE: path }).auditPath).toBe(path);
  });

  it.each([
    ["COATCHECK_LISTEN", "redis://ada:hunter2@host:6379"],
    ["COATCHECK_METRICS_LISTEN", "hunter2@host:6379"],
    ["COATCHECK_NAMESPACE", "redis://:hunter2@host"],
    ["COATCHECK_CONFIG", "-----BEGIN PRIVATE KEY-----\nhunter2"],
    ["COATCHECK_CONFIG", " \r"],
  ])("are refused without showing a secret: %s=%j", (name, value) => {
    expect(() => readEnvironment({ [name]: value })).toThrow(name);
    expect(() => readEnvironment({ [name]: value })).not.toThrow("hunter2");
  });
});
