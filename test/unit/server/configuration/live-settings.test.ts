import { writeFileSync } from "node:fs";
import { join } from "node:path";

import type { Log } from "#server/base/log.ts";
import { openSettings } from "#server/configuration/live-settings.ts";
import { beforeEach, describe, expect, it } from "vitest";

import { testFolder } from "../../../kit/process/test-folder.ts";

let folder = "";
let warnings: unknown[] = [];

const log: Log = {
  debug: () => undefined,
  info: () => undefined,
  warn: (facts) => warnings.push(facts),
  error: () => undefined,
};

beforeEach(() => {
  folder = testFolder();
  warnings = [];
});

function open(tenants: readonly string[], listed: readonly string[]): void {
  const path = join(folder, "coatcheck.yaml");
  const caller = { name: "edge", roles: ["validator"], tenants, dns_names: ["edge.internal"] };
  writeFileSync(path, JSON.stringify({ callers: [caller], tenants: listed.map((id) => ({ id })) }));
  openSettings({ path, policies: {}, log });
}

function warningsOf(text: string): unknown[] {
  const path = join(folder, "coatcheck.yaml");
  writeFileSync(path, text);
  openSettings({ path, policies: {}, log });
  return warnings.map((warning) => (warning as { doubt: string }).doubt);
}

it("reloads a policies section that was appended to the file", () => {
  const path = join(folder, "coatcheck.yaml");
  const original = "policies: { shop: { idle_timeout: 5m } }\n";
  writeFileSync(path, original);
  const settings = openSettings({ path, policies: {}, log });

  writeFileSync(path, `${original}policies: { shop: { min_aal: 2 } }\n`);
  settings.reload();

  expect(settings.current.policies.get("shop")).toMatchObject({
    idleTimeoutMs: 300_000,
    minAal: 2,
  });
});

it("warns if a reload changes the limits, which need a restart", () => {
  const path = join(folder, "coatcheck.yaml");
  writeFileSync(path, "limits: { log_retention: 30d }");
  const settings = openSettings({ path, policies: {}, log });
  settings.reload();
  expect(warnings).toEqual([]);

  writeFileSync(path, "limits: { log_retention: 7d }");
  settings.reload();

  expect(warnings).toEqual([{ path }]);
});

it.each([
  ["{}", 3_600_000],
  ["{ max_lifetime: 10m }", 600_000],
  ["{ max_lifetime: 7d }", 3_600_000],
  ["{ max_lifetime: 7d, header_lifetime: 2h }", 7_200_000],
  ["{ header_lifetime: 2h }", undefined],
  ["{ max_lifetime: 1m, header_lifetime: 2m }", undefined],
])("gives the delegation section %s a header lifetime of %s ms", (section, lifetimeMs) => {
  const path = join(folder, "coatcheck.yaml");
  writeFileSync(path, `delegation: ${section}`);
  function read() {
    return openSettings({ path, policies: {}, log }).current.delegation.headerLifetimeMs;
  }

  if (lifetimeMs === undefined)
    expect(read).toThrow(/header_lifetime.*it must be at most delegation\.max_lifetime/);
  else expect(read()).toBe(lifetimeMs);
});

it("warns of an unreadable delegation key, but never gives up working keys for it", () => {
  const path = join(folder, "coatcheck.yaml");
  function configure(id: string): void {
    writeFileSync(path, `delegation: { keys: [{ id: ${id}, file: ${id} }], write_key: ${id} }`);
  }
  writeFileSync(join(folder, "good"), Buffer.alloc(32).toString("base64"));
  configure("missing");
  const settings = openSettings({ path, policies: {}, log });
  expect(JSON.stringify(warnings)).toContain("turned off: delegation.keys[0].file");

  for (const id of ["good", "missing"]) {
    configure(id);
    settings.reload();
    expect(settings.current.delegation.writeKey?.id).toBe("good");
  }

  writeFileSync(join(folder, "short"), "abc");
  configure("short");
  expect(() => openSettings({ path, policies: {}, log })).toThrow("must contain 32 bytes");
});

describe("the settings of a file", () => {
  it.each([
    ["", "the file is empty"],
    ["# callers:\n \n", "the file is empty"],
    ["callers:\n  # - name: edge\n", "callers has no entries"],
    [
      "policies: { remember-me: { retention: 1h } }",
      "policies.remember-me inherits idle_timeout: 0s, absolute_timeout: 30d from",
    ],
    [
      "policies: { anonymous: { idle_timeout: 1h } }",
      "inherits absolute_timeout: 4h, login_policy: default from",
    ],
    [
      "policies: { banking: { binding: { device_id: off } } }",
      "inherits idle_timeout: 15m, max_sessions_per_subject: 3, limit_action: evict-oldest, min_aal: 2, max_auth_age: 5m, binding.ip_address: enforce, " +
        "binding.ip_prefix_v4: 24, binding.ip_prefix_v6: 64 from",
    ],
    [
      "policies: { express-session: { idle_timeout: 1h } }",
      "policies.express-session inherits the defaults, and not the built-in policy",
    ],
    [
      "policies: { express-session: { max_attributes: 100 } }",
      "inherits idle_timeout: 400d, absolute_timeout: 400d, max_sessions_per_subject: 0, max_attribute_bytes: 65536, allow_secret_names: true from",
    ],
  ])("are loaded with a warning from %j", (text, warning) => {
    expect(warningsOf(text)).toEqual([expect.stringContaining(warning)]);
  });

  it.each([
    "{}",
    "policies: { default: {}, own: {}, web: { max_sessions_per_subject: 3 } }",
    "policies: { remember-me: { idle_timeout: 1h, absolute_timeout: 7d } }",
  ])("are loaded without a warning from %j", (text) => {
    expect(warningsOf(text)).toEqual([]);
  });

  it("are loaded with a warning if a caller's tenant is missing from the tenants section", () => {
    open(["acme", "globx"], ["acme", "globex"]);

    expect(warnings).toEqual([
      {
        path: join(folder, "coatcheck.yaml"),
        doubt:
          'callers[0].tenants has "globx", which is not listed in the tenants section; check its spelling',
      },
    ]);
  });

  it("are loaded without a warning about a caller's tenants if there is no tenants section", () => {
    open(["acme"], []);

    expect(warnings).toEqual([]);
  });

  it("cause at most ten warnings in the log", () => {
    open(
      Array.from({ length: 12 }, (_, index) => `tenant-${index}`),
      ["acme"],
    );

    expect(warnings).toHaveLength(10);
  });
});
