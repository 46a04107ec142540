import { formatDuration } from "../base/duration.ts";
import type { SessionPolicy } from "../session/policy.ts";
import { fileKeyOf } from "./limits.ts";
import { isBlank } from "./parse-yaml.ts";
import { completePolicy, replacesBuiltIn } from "./policies.ts";
import { toPolicyOverride } from "./policy-schema.ts";
import type { ConfigurationFile } from "./schema.ts";

/** Returns a warning for each setting that is valid but probably a mistake. */
export function warningsOf(file: ConfigurationFile, text: string): readonly string[] {
  if (isBlank(text)) {
    return ["the file is empty, so it configures no callers; write {} if that is intended"];
  }
  return [...unlistedTenants(file), ...forbiddenLogins(file)];
}

/**
 * Returns notices about settings that are easy to overlook. They do not fail `config check
 * --strict`.
 */
export function noticesOf(file: ConfigurationFile): readonly string[] {
  const hasEmptyCallers = "callers" in file && file.callers === undefined;
  const callers = hasEmptyCallers ? ["callers has no entries, so no caller is authenticated"] : [];
  return [...callers, ...literalStars(file), ...inheritedSettings(file)];
}

function literalStars({ callers = [] }: ConfigurationFile): readonly string[] {
  return callers.flatMap(({ tenants }, index) =>
    tenants !== "*" && tenants.includes("*")
      ? [`callers[${index}].tenants lists a tenant named "*"; for all tenants, write tenants: "*"`]
      : [],
  );
}

/** A policy with the name of a built-in one inherits from it, and not from the default policy. */
function inheritedSettings({ policies }: ConfigurationFile): readonly string[] {
  return Object.entries(policies).flatMap(([name, entry]) => {
    const override = toPolicyOverride(entry);
    if (replacesBuiltIn(name, override)) {
      return [
        `policies.${name} inherits the defaults, and not the built-in policy of that name; ` +
          "set allow_secret_names or an attribute limit in it to inherit from the built-in policy",
      ];
    }
    const defaults = new Map(settingsOf(completePolicy("", override)));
    const inherited = settingsOf(completePolicy(name, override))
      .filter(([key, value]) => defaults.get(key) !== value)
      .map((setting) => setting.join(": "));
    if (inherited.length === 0) return [];
    return [
      `policies.${name} inherits ${inherited.join(", ")} from the built-in policy of that name; ` +
        "set these keys, or rename the policy to inherit the defaults",
    ];
  });
}

/** The settings of a policy, with keys and values as a file writes them. */
function settingsOf({ binding, ...rest }: SessionPolicy): (readonly [string, string])[] {
  const bindings = Object.entries(binding).map(
    ([key, value]) => [`binding.${key}`, value] as const,
  );
  return [...Object.entries(rest), ...bindings].map(([key, value]) => [
    fileKeyOf(key),
    key.endsWith("Ms") ? formatDuration(Number(value)) : String(value),
  ]);
}

/**
 * Warns if a caller's tenant is missing from a non-empty `tenants` section. Listing a tenant is
 * optional, but the likely cause is a typo, which would deny the caller access to the real tenant.
 */
function unlistedTenants({ callers = [], tenants }: ConfigurationFile): readonly string[] {
  if (tenants.length === 0) return [];
  const listed = new Set(tenants.map(({ id }) => id));
  return callers.flatMap((caller, index) => {
    const unlisted = caller.tenants === "*" ? [] : caller.tenants.filter((id) => !listed.has(id));
    return unlisted.map(
      (id) =>
        `callers[${index}].tenants has ${JSON.stringify(id)}, which is not listed in the tenants section; check its spelling`,
    );
  });
}

/**
 * Warns if a tenant allows a policy but not its `login_policy`, which makes a default login fail.
 */
function forbiddenLogins({ policies, tenants }: ConfigurationFile): readonly string[] {
  return tenants.flatMap(({ policies: allowed = [] }, index) =>
    allowed.flatMap((name) => {
      const entry = policies[name];
      const { loginPolicy } = completePolicy(
        name,
        entry === undefined ? {} : toPolicyOverride(entry),
      );
      return loginPolicy === "" || allowed.includes(loginPolicy)
        ? []
        : [
            `tenants[${index}].policies allows ${JSON.stringify(name)} but not its login_policy ` +
              `${JSON.stringify(loginPolicy)}, so a login fails unless it names an allowed policy`,
          ];
    }),
  );
}
