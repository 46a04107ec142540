import { readFileSync } from "node:fs";

import { toPolicyOverride } from "#server/configuration/policy-schema.ts";
import { FILE_BYTES_MAX, parseConfigurationFile } from "#server/configuration/read-file.ts";
import { buildSettings } from "#server/configuration/settings.ts";
import { describe, expect, it } from "vitest";

const HASH = `sha256:${"a".repeat(64)}`;

const COMPLETE = `
policies:
  web:
    idle_timeout: 20m
    absolute_timeout: 8h
    touch_interval: 30s
    rotation_grace: 10s
    max_sessions_per_subject: 5
    limit_action: deny
    recovery_window: 1h
    retention: 1d
    binding: { ip_address: off, user_agent: warn, device_id: enforce }
tenants:
  - id: acme
    policies: [web, default]
    max_live_sessions: 100000
callers:
  - name: login
    roles: [issuer, revoker]
    tenants: [acme]
    uris: ["spiffe://example.org/login"]
    dns_names: [login.example]
    service_key_hashes: ["${HASH}"]
  - name: operators
    roles: [admin]
    tenants: "*"
    dns_names: [ops.example]
`;

function refusal(text: string): string {
  try {
    parseConfigurationFile(text);
  } catch (error) {
    return error instanceof Error ? error.message : "";
  }
  throw new Error("It was accepted");
}

describe("a configuration file", () => {
  it("defines policies, tenants and callers", () => {
    const file = parseConfigurationFile(COMPLETE);

    expect(file.policies["web"] && toPolicyOverride(file.policies["web"])).toEqual({
      idleTimeoutMs: 1_200_000,
      absoluteTimeoutMs: 28_800_000,
      touchIntervalMs: 30_000,
      rotationGraceMs: 10_000,
      maxSessionsPerSubject: 5,
      limitAction: "deny",
      recoveryWindowMs: 3_600_000,
      retentionMs: 86_400_000,
      binding: { ipAddress: "off", userAgent: "warn", deviceId: "enforce" },
    });
    expect(file.tenants).toEqual([
      { id: "acme", policies: ["web", "default"], max_live_sessions: 100_000 },
    ]);
    expect(file.callers?.map(({ name, tenants }) => [name, tenants])).toEqual([
      ["login", ["acme"]],
      ["operators", "*"],
    ]);
  });

  it("is accepted as shown in docs/reference/configuration.md", () => {
    const manualUrl = new URL("../../../../docs/reference/configuration.md", import.meta.url);
    const [, example = ""] = /```yaml\n([\s\S]*?)```/.exec(readFileSync(manualUrl, "utf8")) ?? [];

    const { policies, callers } = parseConfigurationFile(example.replace("sha256:…", HASH));

    expect(policies["web"]?.binding).toEqual({
      ip_address: "off",
      user_agent: "warn",
      device_id: "enforce",
    });
    expect(callers?.map(({ name }) => name)).toEqual(["login", "edge"]);
  });

  it("may be empty", () => {
    expect(parseConfigurationFile("")).toMatchObject({ policies: {}, tenants: [] });
    expect(parseConfigurationFile("").callers).toBeUndefined();
  });

  it("uses the defaults for the keys that a policy omits", () => {
    const file = parseConfigurationFile("policies: { short: { idle_timeout: 1m } }");

    const policy = buildSettings(file, undefined).policies.get("short");

    expect(policy).toMatchObject({ idleTimeoutMs: 60_000, absoluteTimeoutMs: 43_200_000 });
  });

  function caller(rest: string): string {
    return `callers: [{ name: a, roles: [issuer], tenants: "*", ${rest} }]`;
  }

  it.each([
    ["polices: {}", "unknown key polices"],
    ["policies: { web: { idle: 1m } }", "unknown key policies.web.idle"],
    [
      "policies: { web: { idle_timeout: 30 } }",
      "policies.web.idle_timeout is 30: it must be a duration from 1s to 400d, " +
        "or 0s for no timeout, with a unit as in 30s or 12h",
    ],
    [
      "policies: { web: { idle_timeout: 500ms } }",
      'policies.web.idle_timeout is "500ms": it must be a duration from 1s to 400d',
    ],
    ["policies: { web: { absolute_timeout: 401d } }", 'is "401d": it must be'],
    ["policies: { web: { absolute_timeout: 0s } }", 'is "0s": it must be'],
    ["policies: { web: { rotation_grace: 11m } }", "from 0s to 10m"],
    ["policies: { web: { retention: 9m } }", "from 10m to 30d"],
    [
      "policies: { web: { max_sessions_per_subject: 501 } }",
      "policies.web.max_sessions_per_subject is 501: it must be a whole number from 0 to 500",
    ],
    ["policies: { web: { max_sessions_per_subject: 1.5 } }", "is 1.5: it must be a whole number"],
    [
      "policies: { web: { limit_action: kill } }",
      'policies.web.limit_action is "kill": it must be one of deny, evict-oldest',
    ],
    ["policies: { web: { binding: { ip_address: yes } } }", "it must be one of off, warn, enforce"],
    [
      'policies: { "a b": {} }',
      "policies.a b: the key must be 1 to 64 characters from A-Z a-z 0-9 _ . -",
    ],
    [
      "tenants: [{ id: acme, policies: [shop] }]",
      'tenants[0].policies is "shop": it must be one of the defined policies: default, anonymous, web',
    ],
    [
      "policies: { guest: { login_policy: shop } }",
      'policies.guest.login_policy is "shop": it must be one of the defined policies: default, anonymous',
    ],
    [
      "policies: { web: { max_sessions_per_subject: 0, max_sessions_per_device: 1 } }",
      "policies.web.max_sessions_per_device is 1: it must be 0 if max_sessions_per_subject is 0",
    ],
    [
      "policies: { web: { max_sessions_per_device: 11 } }",
      "it must be a whole number from 0 to 10",
    ],
    ["policies: { web: { min_aal: 4 } }", "it must be a whole number from 0 to 3"],
    ["denied_attributes: [a, 1]", 'denied_attributes[0] is "a": it must be 1 to 64 characters'],
    ["tenants: [{ id: acme }, { id: acme }]", 'tenants[1].id is "acme": it must be unique'],
    ["tenants: [{ policies: [default] }]", "tenants[0].id is missing: it must be 1 to 128 bytes"],
    ["callers: []", "callers: it must be a list of at least 1 entry"],
    [
      'callers: [{ name: a, roles: [isuer], tenants: "*", dns_names: [a.example] }]',
      'callers[0].roles[0] is "isuer": it must be one of issuer, validator, revoker, auditor, admin',
    ],
    ['callers: [{ name: a, roles: [], tenants: "*", dns_names: [a.example] }]', "at least 1"],
    [
      "callers: [{ name: a, roles: [issuer], tenants: acme, dns_names: [a.example] }]",
      'callers[0].tenants is "acme": it must be "*", or a list of 1 to 64 tenant ids',
    ],
    [
      "callers: [{ name: a, roles: [issuer], dns_names: [a.example] }]",
      "callers[0].tenants is missing",
    ],
    [
      caller(""),
      'callers[0] is "a": it must be identified by at least one entry in uris, dns_names',
    ],
    [
      caller("dns_names: ['*.example']"),
      "it must be a host name in lower case, without a wildcard",
    ],
    [caller("uris: [login]"), 'callers[0].uris[0] is "login": it must be a URI'],
    ["a: [", "line 1 is not valid YAML"],
    ["limits: {}\nlimits: {}", "line 2 has a duplicate key limits, which line 1 already has"],
    ["policies: { 1: {}, '1': {} }", "line 1 has a duplicate key"],
    ["policies:\n  __proto__: { idle_timeout: 1m }", "line 2 has __proto__ as a key"],
    ["policies: {}\n---\npolicies: {}", "line 2 is not valid YAML (MULTIPLE_DOCS)"],
    ["policies: !!js/function x", "line 1 is not valid YAML (TAG_RESOLVE_FAILED)"],
    ["policies: {}\u0000", "line 1 is not valid YAML"],
    [`a: ${"[".repeat(10_000)}`, "line 1 exceeds the limit of 32 levels of nesting"],
    ['tenants: [{ id: "a\\ud800" }]', "it must be 1 to 128 bytes of UTF-8"],
    ['tenants: [{ id: "a\\ufffd" }]', "it must be 1 to 128 bytes of UTF-8"],
    ['tenants: [{ id: "" }]', "it must be 1 to 128 bytes of UTF-8"],
    ["- a", "the file: it must be a map of keys and values"],
  ])("with %j is rejected with an error that names the mistake", (text, message) => {
    expect(refusal(text)).toContain(message);
  });

  it("is rejected if two callers share a name, an identity or a key", () => {
    function entry(name: string, identity: string): string {
      return `{ name: ${name}, roles: [issuer], tenants: "*", ${identity} }`;
    }
    function pair(one: string, other: string): string {
      return `callers: [${one}, ${other}]`;
    }

    const dns = "dns_names: [a.example]";
    expect(refusal(pair(entry("a", dns), entry("a", "dns_names: [b.example]")))).toContain(
      'callers[1].name is "a": it must be unique, but appears more than once in the file',
    );
    expect(refusal(pair(entry("a", dns), entry("b", dns)))).toContain("callers[1].dns_names");
    const key = `service_key_hashes: ["${HASH}"]`;
    const shared = refusal(pair(entry("a", key), entry("b", key)));
    expect(shared).toContain("callers[1].service_key_hashes: it must be unique");
    expect(shared).not.toContain("aaaa");
  });

  it("is rejected without quoting an invalid service key hash, which may be the key itself (S-46)", () => {
    const message = refusal(caller("service_key_hashes: [hunter2-the-key-itself]"));

    expect(message).toContain(
      "callers[0].service_key_hashes[0]: it must be sha256: followed by 64",
    );
    expect(message).not.toContain("hunter2");
  });

  it("is rejected if it is too large, before or after its aliases are expanded", () => {
    const bomb = ["a: &a [x, x, x, x, x, x, x, x]"];
    for (let depth = 0; depth < 8; depth += 1) {
      bomb.push(
        `a${depth}: &a${depth} [${Array(8)
          .fill(`*a${depth === 0 ? "" : depth - 1}`)
          .join(", ")}]`,
      );
    }

    expect(refusal(`#${"x".repeat(FILE_BYTES_MAX)}`)).toContain(
      "has 4194305 bytes and must have at most 4194304",
    );
    expect(refusal(bomb.join("\n"))).toContain("aliases");
  });

  it("has at most 1,000 policies", () => {
    const policies = Array.from({ length: 1001 }, (_, index) => `p${index}: {}`);

    expect(refusal(`policies: { ${policies.join(", ")} }`)).toContain(
      "policies: it must be a map of at most 1000 policies",
    );
    expect(() =>
      parseConfigurationFile(`policies: { ${policies.slice(1).join(", ")} }`),
    ).not.toThrow();
  });

  it("is rejected on reload if it removes the callers section", () => {
    const before = buildSettings(parseConfigurationFile(COMPLETE), undefined);

    expect(() => buildSettings(parseConfigurationFile(""), before)).toThrow("callers is missing");
  });
});
