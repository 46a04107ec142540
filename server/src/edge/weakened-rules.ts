import type { EdgeRule, EdgeSettings } from "./settings.ts";

/** A rule, with the file's settings that apply to it. */
type Terms = EdgeRule & EdgeRule["requirements"] & Pick<EdgeSettings, "gateOptions">;

/** The keys of the YAML file, each with the test for a change that lets more through. */
const IS_WEAKER: Readonly<Record<string, (before: Terms, after: Terms) => boolean>> = {
  session: rises((rule) => Number(rule.allowAnonymous) + Number(rule.isOptional)),
  min_aal: rises(({ minAal = 0 }) => -minAal),
  max_auth_age: rises(({ maxAuthAgeMs = Infinity }) => maxAuthAgeMs),
  required_amr: (before, after) => hasMore(before.requiredAmr, after.requiredAmr),
  clients: ({ audienceClientIds: before }, { audienceClientIds: after }) =>
    before !== undefined && (after === undefined || hasMore(after, before)),
  tenant: (before, after) => before.tenantId !== after.tenantId,
  attributes: (before, after) => hasMore(after.attributes, before.attributes),
  audience: (before, after) => before.audience !== undefined && before.audience !== after.audience,
  csrf: rises((rule) => !rule.checksCsrf),
  passive: rises((rule) => !rule.isPassive),
  strip_token: rises((rule) => !rule.stripsToken),
  refuse_delegation: rises((rule) => !rule.refusesDelegation),
  accept_delegation: rises((rule) => rule.acceptsDelegation),
  max_stale_on_error: rises((rule) => rule.maxStaleOnErrorMs),
  "csrf.secret_files": (before, after) =>
    after.checksCsrf && rises((rule) => !rule.gateOptions.csrf?.secrets)(before, after),
  "csrf.trusted_origins": (before, { checksCsrf, gateOptions: { csrf } }) =>
    checksCsrf && hasMore(csrf?.trustedOrigins, before.gateOptions.csrf?.trustedOrigins),
  "cookie.rotate_every": rises((rule) => rule.gateOptions.rotation?.everyMs ?? Infinity),
  "cookie.secure": rises((rule) => rule.gateOptions.cookie?.secure === false),
  "cookie.same_site": rises(({ gateOptions: { cookie } }) =>
    ["strict", "lax", "none"].indexOf(cookie?.sameSite ?? "lax"),
  ),
};

/**
 * Returns the rules that a reload has weakened or removed. The beginning of a file is often valid
 * by itself, so a file that was read while it was being written can lose any key unnoticed.
 */
export function weakenedRules(
  before: EdgeSettings,
  after: EdgeSettings,
): { readonly rule: string; readonly why: string }[] {
  const names = new Set([...before.rules.keys(), ...after.rules.keys()]);
  const pairs = [...names].map((rule) => ({ rule, from: rule, to: rule }));
  const [from = "", to = ""] = [before.proxy.defaultRule, after.proxy.defaultRule];
  if (from !== to) pairs.push({ rule: "proxy.default_rule", from, to });
  return pairs.flatMap((pair) => {
    const [old, current] = [termsOf(before, pair.from), termsOf(after, pair.to)];
    if (old === undefined) {
      const isOpened = current?.acceptsDelegation === true;
      return isOpened ? { rule: pair.rule, why: "it was added with accept_delegation" } : [];
    }
    if (current === undefined) return { rule: pair.rule, why: "it was removed" };
    const keys = Object.keys(IS_WEAKER).filter((key) => IS_WEAKER[key]?.(old, current) === true);
    return keys.length === 0 ? [] : { rule: pair.rule, why: `${keys.join(", ")} changed` };
  });
}

function termsOf({ rules, gateOptions }: EdgeSettings, name: string): Terms | undefined {
  const rule = rules.get(name);
  return rule && { ...rule, ...rule.requirements, gateOptions };
}

function rises(leniency: (rule: Terms) => number | boolean): (typeof IS_WEAKER)[string] {
  return (before, after) => Number(leniency(after)) > Number(leniency(before));
}

/** True if `list` has an item that `other` lacks. */
function hasMore(list: readonly string[] = [], other: readonly string[] = []): boolean {
  return list.some((item) => !other.includes(item));
}
