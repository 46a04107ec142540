import { parseConfigurationFile, parseYaml } from "#server/configuration/read-file.ts";
import { edgeSchema } from "#server/edge/schema.ts";
import { describe, expect, it } from "vitest";

function parseEdge(text: string): unknown {
  return parseYaml(text, edgeSchema);
}

function repeat(count: number, line: (index: number) => string): string {
  return Array.from({ length: count }, (_, index) => line(index)).join("");
}

describe("YAML with common formatting variations", () => {
  it.each([
    "1001",
    "007",
    "1e3",
    "0x10",
    "1.10",
    "12345678901234567890",
    "no",
    "TRUE",
    "2026-01-01",
  ])("keeps the name %s as it is written", (name) => {
    const file = parseConfigurationFile(`
policies: { ${name}: { login_policy: ${name} } }
tenants: [{ id: ${name}, policies: [${name}] }]
callers: [{ name: ${name}, roles: [admin], tenants: [${name}], dns_names: [a] }]`);

    expect(file).toMatchObject({
      policies: { [name]: { login_policy: name } },
      tenants: [{ id: name, policies: [name] }],
      callers: [{ name, tenants: [name] }],
    });
    expect(parseEdge(`tenant: ${name}\nrules: { ${name}: { clients: [${name}] } }`)).toMatchObject({
      tenant: name,
      rules: { [name]: { clients: [name] } },
    });
  });

  it.each([
    [
      "policies:\n  # web: {}\ntenants:\nlimits:\nencryption: ~\ncallers:\ndenied_attributes:",
      "{}",
    ],
    ["policies:\n  web:\n    # idle_timeout: 1m", "policies: { web: {} }"],
    ["tenants: [{ id: a }]\n---\n# end\n", "tenants: [{ id: a }]"],
    [
      "policies: { a: &base { min_aal: 1, retention: 1h }, b: { min_aal: 2, <<: *base } }",
      "policies: { a: { min_aal: 1, retention: 1h }, b: { min_aal: 2, retention: 1h } }",
    ],
    [
      "base: &a { min_aal: 1 }\nx-more: [&b { min_aal: 2, retention: 1h }]\npolicies: { c: { <<: [*a, *b] } }",
      "policies: { c: { min_aal: 1, retention: 1h } }",
    ],
    [
      "policies: { a: { idle_timeout: 30 min, absolute_timeout: 1h30m, recovery_window: 0 } }",
      "policies: { a: { idle_timeout: 30m, absolute_timeout: 90m, recovery_window: 0s } }",
    ],
    [
      'policies: { a: { limit_action: DENY, min_aal: "2" } }\nlimits: { log_events: 20_000 }',
      "policies: { a: { limit_action: deny, min_aal: 2 } }\nlimits: { log_events: 20000 }",
    ],
  ])("reads %j like %j", (written, clean) => {
    expect(parseConfigurationFile(written)).toEqual(parseConfigurationFile(clean));
  });

  it("accepts the same variations in the edge's configuration file", () => {
    const written = `tenant: a
rules:
  user: &user { csrf: no, session: ANY, attributes: }
  pay: { <<: *user, max_auth_age: 10 min }
  plain:
cookie: { same_site: Lax, persistent: "FALSE" }
csrf:
assertions:`;
    const clean = `tenant: a
rules:
  user: { csrf: false, session: any }
  pay: { csrf: false, session: any, max_auth_age: 10m }
  plain: {}
cookie: { persistent: false }`;

    expect(parseEdge(written)).toEqual(parseEdge(clean));
  });

  it("rejects an allowlist without entries, instead of allowing everything", () => {
    expect(() => parseConfigurationFile("tenants:\n- id: a\n  policies:\n  # - web")).toThrow(
      "it must be a list of at least 1 entry (line 3)",
    );
    expect(() => parseEdge("tenant: a\nrules:\n  a:\n    clients:\n")).toThrow("at least 1");
  });

  it.each([
    ["policies:\n  a: &base {}\n  b: *bsae", "line 3 has an alias (*bsae) without an anchor"],
    ["policies: &a\n  b: *a", "line 2 has an alias (*a) without an anchor"],
    ["policies:\n  a:\n    <<: base", "line 3 must merge a map"],
    ["polices: &unused {}", "unknown key polices (line 1)"],
    [
      "callers:\n- tenants: *\n",
      "line 2 is not valid YAML (BAD_ALIAS): put a value that begins with *",
    ],
    ["policies:\n\tweb: {}", "line 2 is not valid YAML (TAB_AS_INDENT): indent with spaces"],
    ["tenants:\u00a0[]\nlimits: {}", "the line has a non-breaking"],
    ["limits:\n\u00a0\u00a0log_events: 1000", "the line has a non-breaking"],
    ["tenants:\n- id: {{ id }}", "line 2 has a list or a map as a key"],
    ["tenants:\n- id: a\n- id: null", "is null: it must be 1 to 128 bytes"],
    [
      "tenants:\n- id: a\n- id: a",
      "it must be unique, but appears more than once in the file (line 3)",
    ],
    [
      "tenants:\n- id: a\n- name: b",
      "unknown key tenants[1].name (line 3). Valid keys: id, policies, max_live_sessions",
    ],
    ["x-a: &a\n  min_aal: 9\npolicies: { b: { <<: *a } }", "from 0 to 3 (line 2)"],
  ])("names the line and the cause for %j", (text, message) => {
    expect(() => parseConfigurationFile(text)).toThrow(message);
  });

  it.each([
    "hunter2",
    "encryption: hunter2",
    "encryption: { keys: [{ id: a, file: *hunter2 }] }",
    "encryption: { keys: [{ id: a, file: !hunter2 }] }",
    "{ hunter2+hunter2/hunter2= }",
    'callers: [{ name: a, roles: [admin], tenants: "*", uris: ["HTTPS://a:hunter2@b"] }]',
  ])("reveals no secret in the error for %j", (text) => {
    expect(() => parseConfigurationFile(text)).toThrow(/line 1/);
    expect(() => parseConfigurationFile(text)).not.toThrow("hunter2");
  });
});

describe("the limits of YAML", () => {
  it.each([
    ["32 levels", "- ".repeat(1000)],
    ["32 levels", repeat(40, (depth) => `${" ".repeat(depth)}a:\n`)],
    ["20000 entries in one list or map", repeat(21_000, (index) => `k${index}: 1\n`)],
    ["350000 entries in the file", `[${"a,".repeat(400_000)}]`],
    ["1500000 tokens", "\n".repeat(2_000_000)],
    ["16384 characters", `a: ${"x".repeat(20_000)}`],
    ["500000 values", `a: &a ${"x".repeat(16_000)}\nb: [${"*a,".repeat(3000)}]`],
    [
      "500000 values",
      `a0: &a0 {}\n${repeat(30, (at) => `a${at + 1}: &a${at + 1} { <<: [*a${at}, *a${at}] }\n`)}`,
    ],
  ])("refuse a file beyond %s (case %#)", (limit, text) => {
    expect(() => parseConfigurationFile(text)).toThrow(`exceeds the limit of ${limit}`);
  });

  it("report the length of a value that is too long", () => {
    expect(() => parseConfigurationFile(`a: ${"x".repeat(20_000)}`)).toThrow(
      "line 1 has a value of 20000 characters",
    );
  });

  it("allow 10,000 tenants that share their settings", () => {
    const tenants = repeat(10_000, (id) => `- { <<: *plan, id: ${id} }\n`);

    const file = parseConfigurationFile(`x-plan: &plan { policies: [web] }\ntenants:\n${tenants}`);

    expect(file.tenants.at(-1)).toEqual({ id: "9999", policies: ["web"] });
  });
});
