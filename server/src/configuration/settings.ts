import { type Keyring, NO_KEYS } from "../session/cipher.ts";
import type { DelegationLifetimes } from "../session/delegation-token.ts";
import { compileDeniedNames, type DeniedNames } from "../session/denied-names.ts";
import type { SessionPolicy, TenantRules } from "../session/policy.ts";
import { CallerDirectory, type CallerRecord } from "./callers/caller-directory.ts";
import { delegationLifetimes, readDelegationKeys, readKeyring } from "./encryption.ts";
import { type LimitOverrides, type Limits, resolveLimits } from "./limits.ts";
import { type PolicyOverrides, resolvePolicies } from "./policies.ts";
import { toPolicyOverride } from "./policy-schema.ts";
import { ConfigurationFileError } from "./read-file.ts";
import type { CallerEntry, ConfigurationFile } from "./schema.ts";

/** The settings of the configuration file. They are immutable, and a reload replaces them. */
export interface Settings {
  /** The policies by name, always including the built-in ones. */
  readonly policies: ReadonlyMap<string, SessionPolicy>;
  /** The names that no new attribute may have. */
  readonly deniedAttributes: DeniedNames;
  /** The keys that encrypt attributes in the store. */
  readonly keyring: Keyring;
  /** The keys and the lifetimes of delegation tokens, and whether signed sessions accompany them. */
  readonly delegation: ReturnType<typeof readDelegationKeys> &
    DelegationLifetimes & { readonly signsSessions: boolean };
  /** The restrictions by tenant id. A tenant that is not listed has none. */
  readonly tenants: ReadonlyMap<string, TenantRules>;
  /** The configured callers. If undefined, every client is treated as the same local caller. */
  readonly callers: CallerDirectory | undefined;
  readonly limits: LimitOverrides;
}

/**
 * Returns the limits of the file with `overrides` applied. A reload does not change them.
 */
export function limitsOf(settings: Settings, overrides: LimitOverrides = {}): Limits {
  const hasCallers = settings.callers !== undefined;
  return resolveLimits({ ...settings.limits, ...overrides }, { hasCallers });
}

/** Returns the settings to use without a configuration file. */
export function defaultSettings(policies: PolicyOverrides): Settings {
  return {
    policies: resolvePolicies(policies),
    deniedAttributes: compileDeniedNames(),
    keyring: NO_KEYS,
    delegation: { ...NO_KEYS, ...delegationLifetimes(), signsSessions: false },
    tenants: new Map(),
    callers: undefined,
    limits: {},
  };
}

/**
 * Builds the settings from a parsed file. A reload cannot remove the `callers` section, because
 * that would give full access to every client that can reach the process.
 */
export function buildSettings(
  file: ConfigurationFile,
  previous: Settings | undefined,
  path?: string,
): Settings {
  if (previous?.callers !== undefined && file.callers === undefined) {
    throw new ConfigurationFileError(
      "callers is missing: a reload cannot turn off authentication. Restore the section, or restart the authority to run without callers",
    );
  }
  const overrides = Object.entries(file.policies).map(
    ([name, entry]) => [name, toPolicyOverride(entry)] as const,
  );
  return {
    policies: resolvePolicies(Object.fromEntries(overrides)),
    deniedAttributes: compileDeniedNames(file.denied_attributes),
    keyring: readKeyring(file.encryption, previous?.keyring),
    delegation: {
      ...readDelegationKeys(file.delegation, previous?.delegation, path),
      ...delegationLifetimes(file.delegation),
      signsSessions: file.delegation?.signed_sessions ?? false,
    },
    tenants: new Map(file.tenants.map((tenant) => [tenant.id, toTenantRules(tenant)])),
    callers: file.callers && new CallerDirectory(file.callers.map(toCallerRecord)),
    limits: file.limits,
  };
}

function toTenantRules(entry: ConfigurationFile["tenants"][number]): TenantRules {
  return {
    policies: entry.policies && new Set(entry.policies),
    maxLiveSessions: entry.max_live_sessions,
  };
}

function toCallerRecord(entry: CallerEntry): CallerRecord {
  return {
    name: entry.name,
    roles: entry.roles,
    tenants: entry.tenants === "*" ? undefined : entry.tenants,
    uris: entry.uris,
    dnsNames: entry.dns_names,
    serviceKeyHashes: entry.service_key_hashes.map((hash) => hash.replace("sha256:", "")),
  };
}
