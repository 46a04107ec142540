import { completePolicy } from "./policies.js";
import { toPolicyOverride } from "./policy-schema.js";
import type { ConfigurationFile } from "./schema.js";

/** Returns what is allowed in a configuration file and most likely not meant, a sentence each. */
export function warningsOf(file: ConfigurationFile): readonly string[] {
  return [...unlistedTenants(file), ...forbiddenLogins(file)];
}

/**
 * A tenant need not be listed, so a caller's tenant that is not may be right. Beside a list of
 * tenants it is more often a misspelt one, and its caller is refused everything.
 */
function unlistedTenants({ callers = [], tenants }: ConfigurationFile): readonly string[] {
  if (tenants.length === 0) return [];
  const listed = new Set(tenants.map(({ id }) => id));
  return callers.flatMap((caller, index) => {
    const unlisted = caller.tenants === "*" ? [] : caller.tenants.filter((id) => !listed.has(id));
    return unlisted.map(
      (id) =>
        `callers[${index}].tenants has ${JSON.stringify(id)}, which no entry of tenants is called`,
    );
  });
}

/** A login that names no policy is refused where the one that follows is not the tenant's. */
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
            `tenants[${index}].policies has ${JSON.stringify(name)} and not ` +
              `${JSON.stringify(loginPolicy)}, which is its login_policy: a login has to name another`,
          ];
    }),
  );
}
