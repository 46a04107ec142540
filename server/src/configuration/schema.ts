import { z } from "zod";

import { lettersOf } from "../session/denied-names.ts";
import { SHIPPED_POLICIES } from "../session/shipped-policies.ts";
import { ROLES } from "./callers/caller.ts";
import { delegationSchema, encryptionSchema } from "./encryption.ts";
import { name, tenantId, wholeNumber } from "./fields.ts";
import { limitsSchema } from "./limits-schema.ts";
import { completePolicy, DEVICE_LIMIT_BOUND, hasUnboundedSearch } from "./policies.ts";
import { type PolicyEntry, policySchema, toPolicyOverride } from "./policy-schema.ts";

/*
 * The schema of the configuration file, which has the structured and the reloadable settings. Keys
 * are in snake_case, as in the .proto files, and every duration has a unit. An unknown key is an
 * error, because a misspelt setting would otherwise go unnoticed.
 *
 * Every list has a maximum length, because lists cost time or memory at runtime. For example, a
 * call's service key is compared with every configured key, and each watch stream has a tenant
 * filter. The descriptions appear in the tables of docs/reference/configuration.md.
 */

/** The maximum number of callers, which is meant to cover the services of one organisation. */
const CALLERS_MAX = 256;
/** The maximum length of a caller's tenant list. A caller that needs more must use "*". */
const CALLER_TENANTS_MAX = 64;
/** The maximum number of service keys over all callers. A presented key is compared with each. */
const SERVICE_KEYS_MAX = 256;
/** The maximum number of policies. The error for an unknown policy lists all of them. */
const POLICIES_MAX = 1000;
/** The maximum number of tenants, and of policies in one tenant's list. */
const LIST_LENGTH_MAX = 10_000;
/** The maximum number of denied attribute names. Every new attribute is compared with each. */
const DENIED_ATTRIBUTES_MAX = 200;

/** The restrictions of one tenant. A tenant that is not listed has none. */
export const tenantSchema = z.strictObject({
  id: tenantId().describe("The tenant id that requests use"),
  policies: z
    .array(name())
    .min(1)
    .max(LIST_LENGTH_MAX)
    .optional()
    .describe(
      "The policies that the tenant's sessions may use. If omitted, all policies are allowed",
    ),
  max_live_sessions: wholeNumber({ min: 1, max: 1_000_000_000 })
    .optional()
    .describe(
      "The approximate maximum number of live sessions of the tenant. If omitted, there is no limit",
    ),
});

const URI_PATTERN = /^[a-z][a-z0-9+.-]*:[^\s,"]{1,2040}$/;
const HOST_PATTERN =
  /^(?=.{1,253}$)[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?(\.[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?)*$/;
const KEY_HASH_PATTERN = /^sha256:[0-9a-f]{64}$/;
const CALLER_TENANTS_MESSAGE = `"*", or a list of 1 to ${CALLER_TENANTS_MAX} tenant ids`;

/** A service that may call the authority, with its identities and permissions. */
export const callerSchema = z.strictObject({
  name: name().describe("The name that identifies the caller in logs and in the audit trail"),
  roles: z
    .array(z.enum(ROLES))
    .min(1)
    .max(ROLES.length)
    .describe(
      "The [roles](../operations/access.md#roles) that determine which methods the caller may call",
    ),
  tenants: z
    .union([z.literal("*"), z.array(tenantId()).min(1).max(CALLER_TENANTS_MAX)], {
      error: CALLER_TENANTS_MESSAGE,
    })
    .meta({ bound: CALLER_TENANTS_MESSAGE })
    .describe('The tenants whose sessions the caller may access. `"*"` means all tenants'),
  uris: z
    .array(stringMatching(URI_PATTERN, "a URI with its scheme in lower case"))
    .max(16)
    .default([])
    .describe(
      "The URI names (SANs) that identify the caller in a client certificate, such as a SPIFFE ID",
    ),
  dns_names: z
    .array(stringMatching(HOST_PATTERN, "a host name in lower case, without a wildcard"))
    .max(16)
    .default([])
    .describe(
      "The DNS names (SANs) that identify the caller in a client certificate. They must match exactly",
    ),
  service_key_hashes: z
    .array(stringMatching(KEY_HASH_PATTERN, "sha256: followed by 64 lower-case hex digits"))
    .max(4)
    .default([])
    .describe(
      "The SHA-256 hashes of the caller's service keys. List both the old and the new key to rotate without downtime",
    ),
});

/** The whole configuration file. Every section is optional. */
export const fileSchema = z
  .strictObject({
    policies: z
      .record(name(), policySchema)
      .refine((policies) => Object.keys(policies).length <= POLICIES_MAX, {
        error: `a map of at most ${POLICIES_MAX} policies`,
        params: { value: {} },
      })
      .default({}),
    denied_attributes: z.array(deniedAttributeSchema()).max(DENIED_ATTRIBUTES_MAX).optional(),
    encryption: encryptionSchema.optional(),
    delegation: delegationSchema.optional(),
    tenants: z.array(tenantSchema).max(LIST_LENGTH_MAX).default([]),
    /** If omitted, calls are not authenticated, and by default only loopback is served. */
    callers: z.array(callerSchema).min(1).max(CALLERS_MAX).optional(),
    limits: limitsSchema.prefault({}),
  })
  .superRefine((file, context) => {
    const callers = file.callers ?? [];
    refuseDuplicates(valuesWithPaths("tenants", file.tenants, "id"), context);
    for (const key of ["name", "uris", "dns_names"] as const) {
      refuseDuplicates(valuesWithPaths("callers", callers, key), context);
    }
    refuseSharedKeys(callers, context);
    requireCallerIdentities(callers, context);
    refuseUnknownPolicies(file, context);
    refuseUnboundedDeviceScans(file.policies, context);
  });

/** The parsed and validated configuration file. */
export type ConfigurationFile = z.output<typeof fileSchema>;

export type CallerEntry = z.output<typeof callerSchema>;

function deniedAttributeSchema(): z.ZodType<string> {
  const error = "1 to 64 characters with at least two letters";
  return z
    .string({ error })
    .max(64, { error })
    .refine((attribute) => lettersOf(attribute).length >= 2, { error })
    .meta({ bound: error });
}

function stringMatching(pattern: RegExp, allowedValues: string): z.ZodString {
  return z.string().regex(pattern, { error: allowedValues }).meta({ bound: allowedValues });
}

type RefinementContext = z.core.$RefinementCtx;

interface ValueWithPath {
  readonly value: string;
  readonly path: (string | number)[];
}

/** The values of one key in all entries of a section. */
function valuesWithPaths<Key extends string>(
  section: string,
  entries: readonly Readonly<Record<Key, string | readonly string[]>>[],
  key: Key,
): readonly ValueWithPath[] {
  return entries.flatMap((entry, index) => {
    const values: string | readonly string[] = entry[key];
    return [values].flat().map((value) => ({ value, path: [section, index, key] }));
  });
}

/** Rejects a duplicate value, because it is ambiguous which of its entries should apply. */
function refuseDuplicates(values: readonly ValueWithPath[], context: RefinementContext): void {
  const seenValues = new Set<string>();
  const duplicate = values.find(({ value }) => seenValues.size === seenValues.add(value).size);
  if (duplicate !== undefined) {
    const { path, value } = duplicate;
    context.addIssue({
      code: "custom",
      path,
      message: "unique, but appears more than once in the file",
      params: { value },
    });
  }
}

function refuseSharedKeys(callers: readonly CallerEntry[], context: RefinementContext): void {
  const hashes = valuesWithPaths("callers", callers, "service_key_hashes");
  refuseDuplicates(hashes, context);
  if (hashes.length > SERVICE_KEYS_MAX) {
    context.addIssue({
      code: "custom",
      path: ["callers", "service_key_hashes"],
      message: `at most ${SERVICE_KEYS_MAX} hashes, counted over all callers`,
      params: { value: hashes.length },
    });
  }
}

/** Rejects a caller without an identity, because no client could authenticate as that caller. */
function requireCallerIdentities(
  callers: readonly CallerEntry[],
  context: RefinementContext,
): void {
  for (const [index, caller] of callers.entries()) {
    const identityCount =
      caller.uris.length + caller.dns_names.length + caller.service_key_hashes.length;
    if (identityCount === 0) {
      context.addIssue({
        code: "custom",
        path: ["callers", index],
        message: "identified by at least one entry in uris, dns_names or service_key_hashes",
        params: { value: caller.name },
      });
    }
  }
}

type PolicyEntries = Readonly<Record<string, PolicyEntry>>;

function refuseUnknownPolicies(
  file: {
    readonly policies: PolicyEntries;
    readonly tenants: readonly { readonly policies?: readonly string[] | undefined }[];
  },
  context: RefinementContext,
): void {
  const knownPolicies = new Set([...SHIPPED_POLICIES.keys(), ...Object.keys(file.policies)]);
  const policyReferences = [
    ...file.tenants.map(({ policies = [] }, index) => ({
      path: ["tenants", index, "policies"],
      names: policies,
    })),
    ...Object.entries(file.policies).map(([policy, { login_policy: loginPolicy }]) => ({
      path: ["policies", policy, "login_policy"],
      names: loginPolicy === undefined ? [] : [loginPolicy],
    })),
  ];
  for (const { path, names } of policyReferences) {
    const unknownPolicy = names.find((policy) => !knownPolicies.has(policy));
    if (unknownPolicy !== undefined) {
      context.addIssue({
        code: "custom",
        path,
        message: `one of the defined policies: ${[...knownPolicies].join(", ")}`,
        params: { value: unknownPolicy },
      });
      return;
    }
  }
}

function refuseUnboundedDeviceScans(policies: PolicyEntries, context: RefinementContext): void {
  for (const [policy, entry] of Object.entries(policies)) {
    const policyWithDefaults = completePolicy(policy, toPolicyOverride(entry));
    if (hasUnboundedSearch(policyWithDefaults)) {
      context.addIssue({
        code: "custom",
        path: ["policies", policy, "max_sessions_per_device"],
        message: DEVICE_LIMIT_BOUND,
        params: { value: policyWithDefaults.maxSessionsPerDevice },
      });
    }
  }
}
