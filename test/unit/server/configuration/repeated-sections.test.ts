import { parseConfigurationFile, parseYaml } from "#server/configuration/read-file.ts";
import { edgeSchema } from "#server/edge/schema.ts";
import { describe, expect, it } from "vitest";

function parse(...lines: string[]) {
  return parseConfigurationFile(lines.join("\n"));
}

function refusal(...lines: string[]): string {
  try {
    parse(...lines);
  } catch (error) {
    return error instanceof Error ? error.message : "";
  }
  throw new Error("It was accepted");
}

describe("repeated policies sections", () => {
  it("merge by policy and setting", () => {
    const merged = parse(
      "policies: { a: { idle_timeout: 1m, binding: { ip_address: warn } } }",
      "limits: {}",
      "policies: { b: { min_aal: 1 }, a: { binding: { device_id: enforce } } }",
      "policies: { a: { min_aal: 2, login_policy: b } }",
    );

    expect(merged).toEqual(
      parse(
        "policies:",
        "  a:",
        "    { idle_timeout: 1m, min_aal: 2, login_policy: b,",
        "      binding: { ip_address: warn, device_id: enforce } }",
        "  b: { min_aal: 1 }",
      ),
    );
  });

  it("may repeat a value, with or without quotes", () => {
    expect(
      parse(
        "policies: { a: { min_aal: 2, allow_secret_names: true } }",
        'policies: { a: { min_aal: "2", allow_secret_names: "true" } }',
      ),
    ).toEqual(parse("policies: { a: { min_aal: 2, allow_secret_names: true } }"));
  });

  it("may be empty, as may their policies", () => {
    const section = "policies: { a: { min_aal: 2 } }";

    expect(parse("policies:", section, "policies:", "  a: # none", "policies:")).toEqual(
      parse(section),
    );
    expect(parse("policies:", "policies:")).toEqual(parse("{}"));
  });

  it("resolve aliases and merge keys, and leave an anchor's value unchanged", () => {
    const { policies } = parse(
      "policies: { a: &base { min_aal: 1 } }",
      "policies: { a: { idle_timeout: 1m }, b: *base }",
      "policies: { c: { <<: *base, retention: 1h } }",
    );

    expect(policies).toEqual(
      parse(
        "policies:",
        "  a: { min_aal: 1, idle_timeout: 1m }",
        "  b: { min_aal: 1 }",
        "  c: { min_aal: 1, retention: 1h }",
      ).policies,
    );
  });

  it.each([
    ["{ a: { idle_timeout: 1m } }", "{ a: { idle_timeout: 9d } }", "a.idle_timeout"],
    [
      "{ a: { binding: { device_id: enforce } } }",
      "{ a: { binding: { device_id: off } } }",
      "a.binding.device_id",
    ],
    ["{ a: { min_aal: 1 } }", "{ a: 5 }", "a"],
    ["{ a: [1] }", "{ a: [2] }", "a"],
    ["{ a: { b: { c: { d: 1 } } } }", "{ a: { b: { c: { e: 1 } } } }", "a.b.c"],
  ])("are refused if %s and %s disagree", (first, second, path) => {
    expect(refusal(`policies: ${first}`, "limits: {}", `policies: ${second}`)).toBe(
      `line 3 has a duplicate key policies.${path}, which line 1 already has: keep one, or combine them`,
    );
  });

  it("keep the line of a mistake in any of them", () => {
    const [valid, invalid] = ["    min_aal: 1", "    idle_timeout: soon"];

    expect(refusal("policies:", "  a:", invalid, "policies:", "  a:", valid)).toMatch(
      /^policies\.a\.idle_timeout is "soon".*\(line 3\)$/,
    );
    expect(refusal("policies:", "  a:", valid, "policies:", "  a:", invalid)).toMatch(
      /^policies\.a\.idle_timeout is "soon".*\(line 6\)$/,
    );
  });

  it("count together towards the limits", () => {
    const sections = Array.from({ length: 1_001 }, (_, at) => `policies: { p${at}: {} }`);
    const settings = Array.from({ length: 1_000 }, (_, at) => `k${at}: 1`).join(", ");
    const aliases = Array.from({ length: 300 }, () => "policies: *many");

    expect(Object.keys(parse(...sections.slice(1)).policies)).toHaveLength(1_000);
    expect(refusal(...sections)).toContain("at most 1000 policies");
    expect(refusal(`x-a: &many { a: { ${settings} } }`, ...aliases)).toContain(
      "exceeds the limit of 500000 values",
    );
  });
});

describe("any other duplicate key", () => {
  it.each([
    ["callers", ["callers: []", "limits: {}", "callers: []"], 1],
    ["limits", ["limits: {}", "policies: {}", "limits: {}"], 1],
    ["a", ["policies:", "  a: {}", "  a: {}"], 2],
    ["policies", ["tenants:", "  - policies: [web]", "    policies: [web]"], 2],
    ["policies", ["x-a:", "  policies: {}", "  policies: {}"], 2],
  ])("is refused with its name, %s, and both lines", (name, lines, first) => {
    expect(refusal(...lines)).toBe(
      `line 3 has a duplicate key ${name}, which line ${first} already has: keep one, or combine them`,
    );
  });

  it("is refused in the edge's file", () => {
    expect(() => parseYaml("rules: {}\nrules: {}", edgeSchema)).toThrow(
      "line 2 has a duplicate key rules, which line 1 already has",
    );
  });

  it.each(["Zm9vYmFy+Zm9vYmFyZm9vYmFy/Zm9vYmFyZm9vYmFyZm8=", String.raw`"a\e[2J\nb"`])(
    "is not named if it may be a secret or has control characters: %s",
    (key) => {
      expect(refusal(`${key}: 1`, `${key}: 2`)).toBe(
        "line 2 has a duplicate key [redacted], which line 1 already has: keep one, or combine them",
      );
      expect(refusal(`policies: { ${key}: 1 }`, `policies: { ${key}: 2 }`)).toBe(
        "line 2 has a duplicate key policies.[redacted], which line 1 already has: keep one, or combine them",
      );
    },
  );
});
