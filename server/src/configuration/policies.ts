import { z } from "zod";

import {
  BINDING_MODES,
  DEFAULT_POLICY,
  LIMIT_ACTIONS,
  type SessionPolicy,
} from "../session/policy.js";
import { SHIPPED_POLICIES } from "../session/shipped-policies.js";
import type { Bounds, DurationBounds } from "./fields.js";

const SECOND_MS = 1000;
const MINUTE_MS = 60 * SECOND_MS;
const DAY_MS = 24 * 60 * MINUTE_MS;

/** The bounds of a policy's durations, in ms. */
export const POLICY_DURATIONS = {
  // Below a second, a session would die between two requests of one page.
  idleTimeoutMs: { min: SECOND_MS, max: 400 * DAY_MS, zero: "no timeout" },
  // 400 days is what browsers allow a cookie.
  absoluteTimeoutMs: { min: SECOND_MS, max: 400 * DAY_MS },
  touchIntervalMs: { min: 0, max: 10 * MINUTE_MS },
  // A previous token that lives longer is a second session.
  rotationGraceMs: { min: 0, max: 10 * MINUTE_MS },
  recoveryWindowMs: { min: 0, max: DAY_MS },
  // At least as long as a request is remembered, so that a repeat still finds what it repeats.
  retentionMs: { min: 10 * MINUTE_MS, max: 30 * DAY_MS },
  // Above a day, nobody would call it fresh.
  maxAuthAgeMs: { min: SECOND_MS, max: DAY_MS, zero: "no limit" },
} as const satisfies Readonly<Record<string, DurationBounds>>;

/**
 * The bounds of a subject's sessions. The create script looks at as many ids as the limit, and
 * a few more (S-42).
 */
export const SESSIONS_PER_SUBJECT: Bounds = { min: 0, max: 500 };

/** The bounds of a subject's sessions on one device. One step of a creation ends 10 at most. */
export const SESSIONS_PER_DEVICE: Bounds = { min: 0, max: 10 };

/** The bounds of a history. An update copies all of it inside Redis: 100 kB at most. */
export const HISTORY_VERSIONS: Bounds = { min: 0, max: 10 };

/** The bounds of an assurance level. */
export const ASSURANCE_LEVEL: Bounds = { min: 0, max: 3 };

/** The bounds of the compared bits of an IPv4 address. */
export const IP_PREFIX_V4: Bounds = { min: 0, max: 32 };
/** The bounds of the compared bits of an IPv6 address. */
export const IP_PREFIX_V6: Bounds = { min: 0, max: 128 };

const bindingMode = z.enum(BINDING_MODES);

/** The reason that a limit of a device needs one of the subject, as a bound. */
export const DEVICE_LIMIT_BOUND =
  "0 if max_sessions_per_subject is 0, because a per-device limit needs a per-subject limit";

const policySchema = z
  .strictObject({
    idleTimeoutMs: millis(POLICY_DURATIONS.idleTimeoutMs),
    absoluteTimeoutMs: millis(POLICY_DURATIONS.absoluteTimeoutMs),
    touchIntervalMs: millis(POLICY_DURATIONS.touchIntervalMs),
    rotationGraceMs: millis(POLICY_DURATIONS.rotationGraceMs),
    maxSessionsPerSubject: z.int().min(SESSIONS_PER_SUBJECT.min).max(SESSIONS_PER_SUBJECT.max),
    limitAction: z.enum(LIMIT_ACTIONS),
    maxSessionsPerDevice: z.int().min(SESSIONS_PER_DEVICE.min).max(SESSIONS_PER_DEVICE.max),
    deviceLimitAction: z.enum(LIMIT_ACTIONS),
    recoveryWindowMs: millis(POLICY_DURATIONS.recoveryWindowMs),
    retentionMs: millis(POLICY_DURATIONS.retentionMs),
    historyVersions: z.int().min(HISTORY_VERSIONS.min).max(HISTORY_VERSIONS.max),
    binding: z.strictObject({
      ipAddress: bindingMode,
      userAgent: bindingMode,
      deviceId: bindingMode,
      ipPrefixV4: bits(IP_PREFIX_V4),
      ipPrefixV6: bits(IP_PREFIX_V6),
    }),
    minAal: z.int().min(ASSURANCE_LEVEL.min).max(ASSURANCE_LEVEL.max),
    maxAuthAgeMs: millis(POLICY_DURATIONS.maxAuthAgeMs),
    loginPolicy: z.string(),
  })
  .refine((policy) => !hasUnboundedSearch(policy), {
    path: ["maxSessionsPerDevice"],
    error: `it must be ${DEVICE_LIMIT_BOUND}`,
  });

/** The settings of one policy that are given. */
export type PolicyOverride = Partial<Omit<SessionPolicy, "binding">> & {
  readonly binding?: Partial<SessionPolicy["binding"]>;
};

/** Policies as they are given, by name. */
export type PolicyOverrides = Readonly<Record<string, PolicyOverride>>;

/**
 * Fills in what a policy leaves out: as in the shipped policy of its name, and in the default one
 * where none has it.
 */
export function completePolicy(name: string, override: PolicyOverride): SessionPolicy {
  const shipped = SHIPPED_POLICIES.get(name) ?? DEFAULT_POLICY;
  return { ...shipped, ...override, binding: { ...shipped.binding, ...override.binding } };
}

/** True if a policy limits the sessions of a device, and nothing bounds how many to search. */
export function hasUnboundedSearch(policy: SessionPolicy): boolean {
  return policy.maxSessionsPerDevice > 0 && policy.maxSessionsPerSubject === 0;
}

/**
 * Fills in and checks the named policies. The shipped ones are always among them and may be
 * given to change them. Throws an error that names policy, setting and bound.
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

function bits({ min, max }: Bounds): z.ZodOptional<z.ZodInt> {
  return z.int().min(min).max(max).optional();
}

function millis({ min, max, zero }: DurationBounds): z.ZodType<number> {
  const bounded = z.int().min(min).max(max);
  return zero === undefined ? bounded : z.union([z.literal(0), bounded]);
}
