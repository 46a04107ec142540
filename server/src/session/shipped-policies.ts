import {
  ATTRIBUTE_BYTES_MAX,
  DEFAULT_POLICY,
  DEFAULT_POLICY_NAME,
  type SessionPolicy,
} from "./policy.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;

/** The name of the policy for applications that move from the express-session library. */
export const EXPRESS_SESSION_POLICY_NAME = "express-session";

/** The session limit of policies that deliberately restrict the number of a user's devices. */
export const STRICT_LIMIT = { maxSessionsPerSubject: 3, limitAction: "evict-oldest" } as const;

/**
 * The built-in policies, by name. The configuration can override their individual settings.
 * `test/store/contract/cases/shipped-policies.ts` checks their timeouts against those that NIST SP
 * 800-63B specifies for each assurance level.
 */
export const SHIPPED_POLICIES: ReadonlyMap<string, SessionPolicy> = new Map([
  [DEFAULT_POLICY_NAME, DEFAULT_POLICY],
  [
    "anonymous",
    {
      ...DEFAULT_POLICY,
      // The timeouts are short because anyone can create an anonymous session, and no per-subject
      // limit applies.
      idleTimeoutMs: 15 * MINUTE_MS,
      absoluteTimeoutMs: 4 * HOUR_MS,
      loginPolicy: DEFAULT_POLICY_NAME,
    },
  ],
  ["web", { ...DEFAULT_POLICY, ...STRICT_LIMIT }],
  ["remember-me", { ...DEFAULT_POLICY, idleTimeoutMs: 0, absoluteTimeoutMs: 30 * DAY_MS }],
  [
    "banking",
    {
      ...DEFAULT_POLICY,
      ...STRICT_LIMIT,
      idleTimeoutMs: 15 * MINUTE_MS,
      binding: {
        ipAddress: "enforce",
        userAgent: "off",
        deviceId: "enforce",
        // Compare the customer's network instead of the exact address, which providers may change
        // daily.
        ipPrefixV4: 24,
        ipPrefixV6: 64,
      },
      minAal: 2,
      maxAuthAgeMs: 5 * MINUTE_MS,
    },
  ],
  [
    EXPRESS_SESSION_POLICY_NAME,
    {
      ...DEFAULT_POLICY,
      // These are only ceilings. The adapter shortens the idle timeout to the cookie's lifetime.
      idleTimeoutMs: 400 * DAY_MS,
      absoluteTimeoutMs: 400 * DAY_MS,
      maxSessionsPerSubject: 0,
      // A login may store an identity provider's tokens and groups.
      maxAttributeBytes: ATTRIBUTE_BYTES_MAX,
      allowSecretNames: true,
    },
  ],
]);
