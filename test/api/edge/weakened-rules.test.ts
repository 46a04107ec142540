import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { silentLog } from "#server/base/log.ts";
import { readSettings } from "#server/edge/settings.ts";
import { weakenedRules } from "#server/edge/weakened-rules.ts";
import { describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { startEdgeDeployment } from "./deployment.ts";

/** The keys of the rule `pay`, and under `file` those of the top level. */
type Keys = Record<string, unknown> & { readonly file?: object };

function weakened(...versions: [before: Keys, after: Keys]): string[] {
  const secret = join(deployment.folder(), "secret");
  writeFileSync(secret, "s".repeat(32));
  function read({ file, ...pay }: Keys): ReturnType<typeof readSettings> {
    return readSettings(JSON.stringify({ tenant: "acme", rules: { pay }, ...file }), () => secret);
  }
  const found = weakenedRules(read(versions[0]), read(versions[1]));
  return found.map(({ rule, why }) => `${rule}: ${why}`);
}

describe("a reload of the edge's file", () => {
  it("warns of each rule that it weakens or removes", async () => {
    const warnings: object[] = [];
    const log = { ...silentLog, warn: (fields: object) => warnings.push(fields) };
    const { configure } = await startEdgeDeployment(
      { rules: { user: {}, payment: { min_aal: 2, audience: "pay" }, admin: { min_aal: 3 } } },
      { log },
    );

    // The reload is synchronous, so no warning of the SDK can come between its own.
    warnings.length = 0;
    configure({ rules: { user: {}, payment: { audience: "other" } } });

    expect(warnings).toMatchObject([
      { rule: "payment", why: "min_aal, audience changed" },
      { rule: "admin", why: "it was removed" },
    ]);
  });

  it.for<[string, Keys, Keys]>([
    ["session", {}, { session: "any" }],
    ["session", { session: "any" }, { session: "optional" }],
    ["min_aal", { min_aal: 3 }, { min_aal: 2 }],
    ["max_auth_age", { max_auth_age: "5m" }, { max_auth_age: "6m" }],
    ["max_auth_age", { max_auth_age: "5m" }, {}],
    ["required_amr", { required_amr: ["pwd", "otp"] }, { required_amr: ["pwd"] }],
    ["clients", { clients: ["web"] }, { clients: ["web", "app"] }],
    ["clients", { clients: ["web"] }, {}],
    ["attributes", {}, { attributes: ["role"] }],
    ["csrf", {}, { csrf: false }],
    ["passive", { passive: true }, {}],
    ["strip_token", { file: { strip_token: true } }, {}],
    ["refuse_delegation", {}, { file: { refuse_delegation: false } }],
    ["accept_delegation", { refuse_delegation: true }, { accept_delegation: true }],
    ["max_stale_on_error", {}, { max_stale_on_error: "1m" }],
    ["csrf.secret_files", { file: { csrf: { secret_files: ["secret"] } } }, {}],
    ["csrf.trusted_origins", {}, { file: { csrf: { trusted_origins: ["https://a.example"] } } }],
    ["cookie.rotate_every", { file: { cookie: { rotate_every: "1h" } } }, {}],
    ["cookie.secure", {}, { file: { cookie: { secure: false } } }],
    ["cookie.same_site", { file: { cookie: { same_site: "strict" } } }, {}],
  ])("names %s if %j becomes %j, and not the other way round", ([key, strict, lenient]) => {
    expect(weakened(strict, lenient)).toEqual([`pay: ${key} changed`]);
    expect(weakened(lenient, strict)).toEqual([]);
  });

  it("names a new rule only if it accepts delegation tokens", () => {
    const rules = { pay: {}, public: { session: "optional" }, jobs: { accept_delegation: true } };

    expect(weakened({}, { file: { rules } })).toEqual([
      "jobs: it was added with accept_delegation",
    ]);
  });

  it("names another tenant, and a weaker default rule", () => {
    const rules = { pay: { min_aal: 2 }, user: {} };
    function withDefault(name: string): Keys {
      return { file: { rules, proxy: { default_rule: name } } };
    }

    expect(weakened({ tenant: "globex" }, {})).toEqual(["pay: tenant changed"]);
    expect(weakened(withDefault("pay"), withDefault("user"))).toEqual([
      "proxy.default_rule: min_aal changed",
    ]);
    expect(weakened(withDefault("user"), withDefault("pay"))).toEqual([]);
  });
});
