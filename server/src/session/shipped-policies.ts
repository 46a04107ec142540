import { DEFAULT_POLICY, DEFAULT_POLICY_NAME, type SessionPolicy } from "./policy.js";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;

/**
 * The policies that every authority has, by name. The configuration may change each of them, key
 * by key. `test/contract/cases/shipped-policies.ts` holds them to the timeouts that NIST SP 800-63B
 * gives to each assurance level.
 */
export const SHIPPED_POLICIES: ReadonlyMap<string, SessionPolicy> = new Map([
  [DEFAULT_POLICY_NAME, DEFAULT_POLICY],
  [
    "anonymous",
    {
      ...DEFAULT_POLICY,
      // Anybody can have one, and no limit of a subject counts them.
      idleTimeoutMs: 15 * MINUTE_MS,
      absoluteTimeoutMs: 4 * HOUR_MS,
      loginPolicy: DEFAULT_POLICY_NAME,
    },
  ],
  ["web", DEFAULT_POLICY],
  ["remember-me", { ...DEFAULT_POLICY, idleTimeoutMs: 0, absoluteTimeoutMs: 30 * DAY_MS }],
  [
    "banking",
    {
      ...DEFAULT_POLICY,
      idleTimeoutMs: 15 * MINUTE_MS,
      binding: {
        ipAddress: "enforce",
        userAgent: "off",
        deviceId: "enforce",
        // The network of a customer, not the address: providers give out new ones every day.
        ipPrefixV4: 24,
        ipPrefixV6: 64,
      },
      minAal: 2,
      maxAuthAgeMs: 5 * MINUTE_MS,
    },
  ],
]);
