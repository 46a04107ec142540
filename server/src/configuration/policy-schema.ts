import { z } from "zod";

import { BINDING_MODES, LIMIT_ACTIONS } from "../session/policy.js";
import { duration, name, whole } from "./fields.js";
import {
  ASSURANCE_LEVEL,
  HISTORY_VERSIONS,
  IP_PREFIX_V4,
  IP_PREFIX_V6,
  POLICY_DURATIONS,
  type PolicyOverride,
  SESSIONS_PER_DEVICE,
  SESSIONS_PER_SUBJECT,
} from "./policies.js";

/** A policy as it is written. `completePolicy` says what a key is that it leaves out. */
export const policySchema = z.strictObject({
  idle_timeout: duration(POLICY_DURATIONS.idleTimeoutMs)
    .optional()
    .describe("The longest time between two uses"),
  absolute_timeout: duration(POLICY_DURATIONS.absoluteTimeoutMs)
    .optional()
    .describe("The longest life, however active"),
  touch_interval: duration(POLICY_DURATIONS.touchIntervalMs)
    .optional()
    .describe(
      "A use is written at most this often, and at least every quarter of the idle timeout",
    ),
  rotation_grace: duration(POLICY_DURATIONS.rotationGraceMs)
    .optional()
    .describe("The life of the previous token after a PERIODIC rotation"),
  max_sessions_per_subject: whole(SESSIONS_PER_SUBJECT)
    .optional()
    .describe("Live sessions of one subject; 0 is any number"),
  limit_action: z
    .enum(LIMIT_ACTIONS)
    .optional()
    .describe("What a creation does to a subject that has as many"),
  max_sessions_per_device: whole(SESSIONS_PER_DEVICE)
    .optional()
    .describe(
      "Live sessions of one subject on one device, by its id; 0 is any number. Needs a `max_sessions_per_subject`",
    ),
  device_limit_action: z
    .enum(LIMIT_ACTIONS)
    .optional()
    .describe("What a creation does to a device that has as many"),
  recovery_window: duration(POLICY_DURATIONS.recoveryWindowMs)
    .optional()
    .describe("The time in which an idle-expired session can be recovered; 0s is not at all"),
  retention: duration(POLICY_DURATIONS.retentionMs)
    .optional()
    .describe("The time for which the record of an ended session still explains itself"),
  history_versions: whole(HISTORY_VERSIONS)
    .optional()
    .describe(
      "Earlier versions of the attributes that are kept, see [history](../sdk/attributes.md#history)",
    ),
  binding: z
    .strictObject({
      ip_address: z
        .enum(BINDING_MODES)
        .optional()
        .describe("The address of the device, compared at validation"),
      user_agent: z.enum(BINDING_MODES).optional().describe("Its user agent"),
      device_id: z.enum(BINDING_MODES).optional().describe("Its id"),
      ip_prefix_v4: whole(IP_PREFIX_V4)
        .optional()
        .describe("The leading bits of an IPv4 address that are compared; 0 is all"),
      ip_prefix_v6: whole(IP_PREFIX_V6)
        .optional()
        .describe("The same of an IPv6 address, whose last 64 a device may change every day"),
    })
    .optional(),
  min_aal: whole(ASSURANCE_LEVEL)
    .optional()
    .describe("The least assurance level that a session is created with"),
  max_auth_age: duration(POLICY_DURATIONS.maxAuthAgeMs)
    .optional()
    .describe("The greatest age of the authentication that a session is created on; 0s is any"),
  login_policy: name()
    .optional()
    .describe(
      "The policy that follows this one when an anonymous session logs in, where the login names none",
    ),
});

/** One policy of the file. */
export type PolicyEntry = z.output<typeof policySchema>;

/** Names a policy's settings as the rest of the server does, those alone that were written. */
export function toPolicyOverride(entry: PolicyEntry): PolicyOverride {
  return written({
    idleTimeoutMs: entry.idle_timeout,
    absoluteTimeoutMs: entry.absolute_timeout,
    touchIntervalMs: entry.touch_interval,
    rotationGraceMs: entry.rotation_grace,
    maxSessionsPerSubject: entry.max_sessions_per_subject,
    limitAction: entry.limit_action,
    maxSessionsPerDevice: entry.max_sessions_per_device,
    deviceLimitAction: entry.device_limit_action,
    recoveryWindowMs: entry.recovery_window,
    retentionMs: entry.retention,
    historyVersions: entry.history_versions,
    binding:
      entry.binding &&
      written({
        ipAddress: entry.binding.ip_address,
        userAgent: entry.binding.user_agent,
        deviceId: entry.binding.device_id,
        ipPrefixV4: entry.binding.ip_prefix_v4,
        ipPrefixV6: entry.binding.ip_prefix_v6,
      }),
    minAal: entry.min_aal,
    maxAuthAgeMs: entry.max_auth_age,
    loginPolicy: entry.login_policy,
  });
}

type Written<Settings> = { [Name in keyof Settings]?: Exclude<Settings[Name], undefined> };

/** Leaves out what is undefined, so that it replaces nothing. */
function written<Settings extends Readonly<Record<string, unknown>>>(
  settings: Settings,
): Written<Settings> {
  const entries = Object.entries(settings).filter(([, value]) => value !== undefined);
  return Object.fromEntries(entries) as Written<Settings>;
}
