import { z } from "zod";

import {
  ATTRIBUTE_BYTES_MAX,
  ATTRIBUTES_MAX,
  BINDING_MODES,
  DEFAULT_POLICY,
  LIMIT_ACTIONS,
  PRIVATE_ATTRIBUTE_BYTES_MAX,
  type SessionPolicy,
} from "../session/policy.ts";
import {
  EXPRESS_SESSION_POLICY_NAME,
  SHIPPED_POLICIES,
  STRICT_LIMIT,
} from "../session/shipped-policies.ts";
import type { Bounds, DurationBounds } from "./fields.ts";

const SECOND_MS = 1000;
const MINUTE_MS = 60 * SECOND_MS;
const DAY_MS = 24 * 60 * MINUTE_MS;

/** The bounds of a policy's durations, in ms. */
export const POLICY_DURATIONS = {
  // With less than a second, a session could expire between two requests for the same page.
  idleTimeoutMs: { min: SECOND_MS, max: 400 * DAY_MS, zero: "no timeout" },
  // Browsers limit the lifetime of a cookie to 400 days.
  absoluteTimeoutMs: { min: SECOND_MS, max: 400 * DAY_MS },
  touchIntervalMs: { min: 0, max: 10 * MINUTE_MS },
  // With a longer grace period, the previous token would in effect be a second session.
  rotationGraceMs: { min: 0, max: 10 * MINUTE_MS },
  recoveryWindowMs: { min: 0, max: DAY_MS },
  // Request ids are remembered for 10 minutes, and an idempotent retry must still find the record.
  retentionMs: { min: 10 * MINUTE_MS, max: 30 * DAY_MS },
  // An authentication that is more than a day old is not recent by any standard.
  maxAuthAgeMs: { min: SECOND_MS, max: DAY_MS, zero: "no limit" },
} as const satisfies Readonly<Record<string, DurationBounds>>;

/**
 * The range of `max_sessions_per_subject`. It is capped because the Redis script that creates a
 * session examines slightly more session ids than this limit (S-42).
 */
export const SESSIONS_PER_SUBJECT: Bounds = { min: 0, max: 500 };

/** The range of `max_sessions_per_device`. One step of a creation evicts at most 10 sessions. */
export const SESSIONS_PER_DEVICE: Bounds = { min: 0, max: 10 };

/** The range of `history_versions`. Each update copies the whole history in Redis, up to 300 kB. */
export const HISTORY_VERSIONS: Bounds = { min: 0, max: 10 };

export const ATTRIBUTES: Bounds = { min: 1, max: ATTRIBUTES_MAX };

export const ATTRIBUTE_BYTES: Bounds = { min: 1, max: ATTRIBUTE_BYTES_MAX };

export const PRIVATE_ATTRIBUTE_BYTES: Bounds = { min: 0, max: PRIVATE_ATTRIBUTE_BYTES_MAX };

/** The range of an authenticator assurance level (AAL). */
export const ASSURANCE_LEVEL: Bounds = { min: 0, max: 3 };

export const IP_PREFIX_V4: Bounds = { min: 0, max: 32 };
export const IP_PREFIX_V6: Bounds = { min: 0, max: 128 };

const bindingMode = z.enum(BINDING_MODES);

/** Completes "it must be" in the error for a per-device limit without a per-subject limit. */
export const DEVICE_LIMIT_BOUND =
  "0 if max_sessions_per_subject is 0, because a per-device limit needs a per-subject limit";

const policySchema = z
  .strictObject({
    idleTimeoutMs: millis(POLICY_DURATIONS.idleTimeoutMs),
    absoluteTimeoutMs: millis(POLICY_DURATIONS.absoluteTimeoutMs),
    touchIntervalMs: millis(POLICY_DURATIONS.touchIntervalMs),
    rotationGraceMs: millis(POLICY_DURATIONS.rotationGraceMs),
    maxSessionsPerSubject: integer(SESSIONS_PER_SUBJECT),
    limitAction: z.enum(LIMIT_ACTIONS),
    maxSessionsPerDevice: integer(SESSIONS_PER_DEVICE),
    deviceLimitAction: z.enum(LIMIT_ACTIONS),
    recoveryWindowMs: millis(POLICY_DURATIONS.recoveryWindowMs),
    retentionMs: millis(POLICY_DURATIONS.retentionMs),
    historyVersions: integer(HISTORY_VERSIONS),
    maxAttributes: integer(ATTRIBUTES),
    maxAttributeBytes: integer(ATTRIBUTE_BYTES),
    maxPrivateAttributeBytes: integer(PRIVATE_ATTRIBUTE_BYTES),
    allowSecretNames: z.boolean(),
    binding: z.strictObject({
      ipAddress: bindingMode,
      userAgent: bindingMode,
      deviceId: bindingMode,
      ipPrefixV4: integer(IP_PREFIX_V4).optional(),
      ipPrefixV6: integer(IP_PREFIX_V6).optional(),
    }),
    minAal: integer(ASSURANCE_LEVEL),
    maxAuthAgeMs: millis(POLICY_DURATIONS.maxAuthAgeMs),
    loginPolicy: z.string(),
  })
  .refine((policy) => !hasUnboundedSearch(policy), {
    path: ["maxSessionsPerDevice"],
    error: `it must be ${DEVICE_LIMIT_BOUND}`,
  });

/** The settings of one policy that differ from the inherited ones. */
export type PolicyOverride = Partial<Omit<SessionPolicy, "binding">> & {
  readonly binding?: Partial<SessionPolicy["binding"]>;
};

/** Custom policies, and changes to the built-in policies, by policy name. */
export type PolicyOverrides = Readonly<Record<string, PolicyOverride>>;

/**
 * Fills in a policy's omitted settings from the built-in policy of the same name, or from the
 * default policy if no built-in policy has that name or `replacesBuiltIn` is true.
 *
 * A policy that sets only its session limit or only that limit's action means to restrict its users,
 * so the other setting comes from `STRICT_LIMIT`. An action alone does not limit an unlimited policy.
 */
export function completePolicy(name: string, override: PolicyOverride): SessionPolicy {
  const builtIn = replacesBuiltIn(name, override) ? undefined : SHIPPED_POLICIES.get(name);
  const base = builtIn ?? DEFAULT_POLICY;
  const hasOwnLimit = (override.maxSessionsPerSubject ?? override.limitAction) !== undefined;
  const limit = hasOwnLimit && {
    ...STRICT_LIMIT,
    ...(base.maxSessionsPerSubject === 0 && { maxSessionsPerSubject: 0 }),
  };
  return { ...base, ...limit, ...override, binding: { ...base.binding, ...override.binding } };
}

/**
 * True for a policy named `express-session` that may have been written for a release without that
 * built-in policy, because it uses no newer setting. It keeps its meaning: inheriting would extend
 * its timeouts to 400 days and lift its session limit.
 */
export function replacesBuiltIn(name: string, override: PolicyOverride): boolean {
  const { maxAttributes, maxAttributeBytes, maxPrivateAttributeBytes, allowSecretNames } = override;
  const newerSetting =
    maxAttributes ?? maxAttributeBytes ?? maxPrivateAttributeBytes ?? allowSecretNames;
  return name === EXPRESS_SESSION_POLICY_NAME && newerSetting === undefined;
}

/**
 * True if finding a device's sessions would search an unlimited number of the subject's sessions.
 */
export function hasUnboundedSearch(policy: SessionPolicy): boolean {
  return policy.maxSessionsPerDevice > 0 && policy.maxSessionsPerSubject === 0;
}

/**
 * Completes and validates the given policies. The result always includes the built-in policies,
 * which `overrides` can change. Throws an error that names the policy, the setting and its range.
 */
export function resolvePolicies(overrides: PolicyOverrides): ReadonlyMap<string, SessionPolicy> {
  const policies = new Map(SHIPPED_POLICIES);
  for (const [name, override] of Object.entries(overrides)) {
    const result = policySchema.safeParse(completePolicy(name, override));
    if (!result.success) {
      const issue = result.error.issues[0];
      const setting = issue?.path.join(".") ?? "";
      throw new RangeError(
        `Cannot use the policy ${JSON.stringify(name)}: ${setting}: ${issue?.message ?? "invalid"}`,
      );
    }
    policies.set(name, Object.freeze(result.data));
  }
  return policies;
}

function integer({ min, max }: Bounds): z.ZodInt {
  return z.int().min(min).max(max);
}

function millis({ min, max, zero }: DurationBounds): z.ZodType<number> {
  const bounded = integer({ min, max });
  return zero === undefined ? bounded : z.union([z.literal(0), bounded]);
}
