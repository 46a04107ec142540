import { z } from "zod";

import { BINDING_MODES, LIMIT_ACTIONS } from "../session/policy.ts";
import { duration, name, wholeNumber } from "./fields.ts";
import {
  ASSURANCE_LEVEL,
  ATTRIBUTE_BYTES,
  ATTRIBUTES,
  HISTORY_VERSIONS,
  IP_PREFIX_V4,
  IP_PREFIX_V6,
  POLICY_DURATIONS,
  type PolicyOverride,
  PRIVATE_ATTRIBUTE_BYTES,
  SESSIONS_PER_DEVICE,
  SESSIONS_PER_SUBJECT,
} from "./policies.ts";

/** A policy in the configuration file. `completePolicy` supplies the values of omitted keys. */
export const policySchema = z.strictObject({
  idle_timeout: duration(POLICY_DURATIONS.idleTimeoutMs)
    .optional()
    .describe("The time without activity after which a session expires"),
  absolute_timeout: duration(POLICY_DURATIONS.absoluteTimeoutMs)
    .optional()
    .describe("The maximum lifetime of a session, regardless of activity"),
  touch_interval: duration(POLICY_DURATIONS.touchIntervalMs)
    .optional()
    .describe(
      "The minimum time between two writes of a session's last activity. The authority uses at most a quarter of the idle timeout, even if this value is larger",
    ),
  rotation_grace: duration(POLICY_DURATIONS.rotationGraceMs)
    .optional()
    .describe("How long the previous token stays valid after a `PERIODIC` rotation"),
  max_sessions_per_subject: wholeNumber(SESSIONS_PER_SUBJECT)
    .optional()
    .describe(
      "The [maximum number of live sessions](#session-limits) of one subject. 0 means no limit. It is 3 if the policy sets only `limit_action`",
    ),
  limit_action: z
    .enum(LIMIT_ACTIONS)
    .optional()
    .describe(
      "What happens if the subject is at `max_sessions_per_subject`: the new session is denied, or existing sessions are revoked. It is `evict-oldest` if the policy sets only the limit",
    ),
  max_sessions_per_device: wholeNumber(SESSIONS_PER_DEVICE)
    .optional()
    .describe(
      "The maximum number of live sessions of one subject with the same device id. 0 means no limit. A limit requires `max_sessions_per_subject` above 0",
    ),
  device_limit_action: z
    .enum(LIMIT_ACTIONS)
    .optional()
    .describe(
      "What happens if the device is at `max_sessions_per_device`: the new session is denied, or existing sessions of the device are revoked",
    ),
  recovery_window: duration(POLICY_DURATIONS.recoveryWindowMs)
    .optional()
    .describe(
      "How long a session can still be recovered after its idle timeout. `0s` disables recovery",
    ),
  retention: duration(POLICY_DURATIONS.retentionMs)
    .optional()
    .describe(
      "How long the record of an ended session is retained, so that a validation can report why it ended",
    ),
  history_versions: wholeNumber(HISTORY_VERSIONS)
    .optional()
    .describe(
      "The number of earlier versions of a session's attributes that are retained as its [history](../sdk/attributes.md#history)",
    ),
  max_attributes: wholeNumber(ATTRIBUTES)
    .optional()
    .describe(
      "The maximum number of a session's attributes. Private attributes are counted separately",
    ),
  max_attribute_bytes: wholeNumber(ATTRIBUTE_BYTES)
    .optional()
    .describe(
      "The maximum total size of the keys and values of a session's attributes. An anonymous session holds at most 24576",
    ),
  max_private_attribute_bytes: wholeNumber(PRIVATE_ATTRIBUTE_BYTES)
    .optional()
    .describe(
      "The maximum total size of the keys and values of a session's [private attributes](../sdk/attributes.md#private-attributes). 0 disables them",
    ),
  allow_secret_names: z
    .boolean({ error: "true or false" })
    .meta({ bound: "true or false" })
    .optional()
    .describe(
      "Whether attributes may have the names that are denied by default, such as `password`. A configured `denied_attributes` list always applies",
    ),
  binding: z
    .strictObject({
      ip_address: z
        .enum(BINDING_MODES)
        .optional()
        .describe(
          "Whether a validation compares the request's IP address with the session's. `warn` reports a mismatch, and `enforce` rejects the request",
        ),
      user_agent: z
        .enum(BINDING_MODES)
        .optional()
        .describe("Whether a validation compares the request's user agent with the session's"),
      device_id: z
        .enum(BINDING_MODES)
        .optional()
        .describe("Whether a validation compares the request's device id with the session's"),
      ip_prefix_v4: wholeNumber(IP_PREFIX_V4)
        .optional()
        .describe(
          "The number of leading bits of an IPv4 address that are compared. 0 compares the whole address",
        ),
      ip_prefix_v6: wholeNumber(IP_PREFIX_V6)
        .optional()
        .describe(
          "The number of leading bits of an IPv6 address that are compared. 0 compares the whole address. Note that a device may change the last 64 bits of its address every day",
        ),
    })
    .optional(),
  min_aal: wholeNumber(ASSURANCE_LEVEL)
    .optional()
    .describe("The minimum authenticator assurance level (AAL) required to create a session"),
  max_auth_age: duration(POLICY_DURATIONS.maxAuthAgeMs)
    .optional()
    .describe("The maximum time between the user's authentication and the creation of the session"),
  login_policy: name()
    .optional()
    .describe(
      "The policy that an anonymous session switches to when its user logs in, unless the login names a policy",
    ),
});

export type PolicyEntry = z.output<typeof policySchema>;

/** Converts the keys that a policy sets in the file to the server's camelCase names. */
export function toPolicyOverride(entry: PolicyEntry): PolicyOverride {
  return withoutUndefined({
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
    maxAttributes: entry.max_attributes,
    maxAttributeBytes: entry.max_attribute_bytes,
    maxPrivateAttributeBytes: entry.max_private_attribute_bytes,
    allowSecretNames: entry.allow_secret_names,
    binding:
      entry.binding &&
      withoutUndefined({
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

type Defined<Settings> = { [Name in keyof Settings]?: Exclude<Settings[Name], undefined> };

/** Removes undefined properties, so that they do not overwrite inherited values. */
function withoutUndefined<Settings extends Readonly<Record<string, unknown>>>(
  settings: Settings,
): Defined<Settings> {
  const entries = Object.entries(settings).filter(([, value]) => value !== undefined);
  return Object.fromEntries(entries) as Defined<Settings>;
}
