import type { BindingMode } from "#server/session/policy.ts";
import {
  type AuthenticationRequirements,
  type BindingRules,
  evaluateBinding,
  evaluateRequirements,
  type PresentedDevice,
  type StoredAuthentication,
} from "#server/session/rules/checks.ts";

import { around, type Row, rule } from "./rule.ts";

interface Comparison extends BindingRules {
  readonly presented: PresentedDevice;
}

const DEVICE = { id: "laptop", ipAddress: "192.0.2.7", userAgent: "Firefox" };
const UNKNOWN_DEVICE = { id: "", ipAddress: "", userAgent: "" };
const SAME_DEVICE: PresentedDevice = {
  ipAddress: "192.0.2.7",
  userAgent: "Firefox",
  deviceId: "laptop",
};
const OTHER_DEVICE: PresentedDevice = {
  ipAddress: "198.51.100.1",
  userAgent: "Safari",
  deviceId: "",
};
const EMPTY_DEVICE: PresentedDevice = { ipAddress: "", userAgent: "", deviceId: "" };

/** Builds the binding modes for the IP address, the user agent and the device id. */
function modes(
  ipAddress: BindingMode,
  userAgent: BindingMode,
  deviceId: BindingMode,
): BindingRules["modes"] {
  return { ipAddress, userAgent, deviceId };
}

const OFF = modes("off", "off", "off");
const WARN = modes("warn", "warn", "warn");
const ENFORCE = modes("enforce", "enforce", "enforce");

const bindingRows: readonly Row<Comparison, string>[] = [
  [
    "the same device is accepted when binding is off",
    { presented: SAME_DEVICE, device: DEVICE, modes: OFF },
    "fine",
  ],
  [
    "the same device is accepted without warnings in warn mode",
    { presented: SAME_DEVICE, device: DEVICE, modes: WARN },
    "fine",
  ],
  [
    "the same device is accepted in enforce mode",
    { presented: SAME_DEVICE, device: DEVICE, modes: ENFORCE },
    "fine",
  ],
  [
    "a different device is accepted when binding is off",
    { presented: OTHER_DEVICE, device: DEVICE, modes: OFF },
    "fine",
  ],
  [
    "warn mode reports all three device fields if all differ",
    { presented: OTHER_DEVICE, device: DEVICE, modes: WARN },
    "fine ip_address user_agent device_id",
  ],
  [
    "warn mode reports only the device field that differs",
    { presented: { ...SAME_DEVICE, userAgent: "Safari" }, device: DEVICE, modes: WARN },
    "fine user_agent",
  ],
  [
    "one enforced device field rejects the request while the other fields only warn",
    { presented: OTHER_DEVICE, device: DEVICE, modes: modes("warn", "warn", "enforce") },
    "refused ip_address user_agent",
  ],
  [
    "a different IP address is rejected in enforce mode",
    {
      presented: { ...SAME_DEVICE, ipAddress: "192.0.2.8" },
      device: DEVICE,
      modes: modes("enforce", "off", "off"),
    },
    "refused",
  ],
  [
    "a different user agent is rejected in enforce mode",
    {
      presented: { ...SAME_DEVICE, userAgent: "Safari" },
      device: DEVICE,
      modes: modes("off", "enforce", "off"),
    },
    "refused",
  ],
  [
    "device fields that are empty on both sides are rejected in enforce mode, S-11",
    { presented: EMPTY_DEVICE, device: UNKNOWN_DEVICE, modes: ENFORCE },
    "refused",
  ],
  [
    "device fields that are empty on both sides each cause a warning in warn mode, S-11",
    { presented: EMPTY_DEVICE, device: UNKNOWN_DEVICE, modes: WARN },
    "fine ip_address user_agent device_id",
  ],
  [
    "a session without device details rejects any device in enforce mode, S-11",
    { presented: SAME_DEVICE, device: UNKNOWN_DEVICE, modes: ENFORCE },
    "refused",
  ],
];

/** Compares the device that presented a token with the session's device. */
export const BINDING = rule({
  title: "device binding",
  fileName: "checks",
  after: ["address"],
  rows: bindingRows,
  typescript: ({ presented, ...rules }) => {
    const { mismatch, warnings } = evaluateBinding(presented, rules);
    return [mismatch ? "refused" : "fine", ...warnings].join(" ");
  },
  lua: `
  local function letter(mode)
    return string.sub(mode, 1, 1)
  end
  local modes, device = given.modes, given.device
  redis.call('HSET', KEYS[2],
    'bind', letter(modes.ipAddress) .. letter(modes.userAgent) .. letter(modes.deviceId))
  for field, value in pairs({ ip = device.ipAddress, agent = device.userAgent, device = device.id }) do
    if value ~= '' then
      redis.call('HSET', KEYS[2], field, value)
    end
  end
  local presented = given.presented
  local mismatch, warnings = evaluate_binding({ key = KEYS[2] }, {
    ip = presented.ipAddress, agent = presented.userAgent, device = presented.deviceId,
  })
  local result = { mismatch and 'refused' or 'fine' }
  for position, field in ipairs({ 'ip_address', 'user_agent', 'device_id' }) do
    if bit.band(warnings, 2 ^ (position + 2)) > 0 then
      result[#result + 1] = field
    end
  end
  return table.concat(result, ' ')`,
});

interface RequirementCheck {
  readonly required: AuthenticationRequirements;
  readonly authentication: StoredAuthentication;
  readonly nowMs: number;
}

const AUTHENTICATED: StoredAuthentication = {
  aal: 2,
  amr: ["pwd", "otp"],
  authenticatedAtMs: 1_000,
};
const UNAUTHENTICATED: StoredAuthentication = { aal: 0, amr: [], authenticatedAtMs: undefined };
const NO_REQUIREMENTS: AuthenticationRequirements = {
  minAal: 0,
  maxAuthAgeMs: undefined,
  requiredAmr: [],
};

function requiring(
  required: Partial<AuthenticationRequirements>,
  authentication = AUTHENTICATED,
  nowMs = 5_000,
): RequirementCheck {
  return { required: { ...NO_REQUIREMENTS, ...required }, authentication, nowMs };
}

const requirementRows: readonly Row<RequirementCheck, string>[] = [
  [
    "a session without authentication data passes empty requirements",
    requiring({}, UNAUTHENTICATED),
    "hold",
  ],
  ["a session above the minimum assurance level passes", requiring({ minAal: 1 }), "hold"],
  ["a session exactly at the minimum assurance level passes", requiring({ minAal: 2 }), "hold"],
  [
    "a session below the minimum assurance level fails",
    requiring({ minAal: 3 }),
    "insufficient-aal",
  ],
  [
    "a session without an assurance level fails a minimum level",
    requiring({ minAal: 1 }, UNAUTHENTICATED),
    "insufficient-aal",
  ],
  [
    "a session that used the required authentication method passes",
    requiring({ requiredAmr: ["otp"] }),
    "hold",
  ],
  [
    "a session that used all required authentication methods passes",
    requiring({ requiredAmr: ["otp", "pwd"] }),
    "hold",
  ],
  [
    "a session that lacks one of the required authentication methods fails",
    requiring({ requiredAmr: ["otp", "hwk"] }),
    "insufficient-aal",
  ],
  [
    "a session without authentication methods fails a required method",
    requiring({ requiredAmr: ["otp"] }, UNAUTHENTICATED),
    "insufficient-aal",
  ],
  ...around(
    (when, result) =>
      `${when} the maximum authentication age, a session ${result === "hold" ? "passes" : "fails"}`,
    (offset) => requiring({ maxAuthAgeMs: 4_000 }, AUTHENTICATED, 5_000 + offset),
    ["hold", "hold", "authentication-too-old"],
  ),
  [
    "a session without an authentication time fails any maximum age, S-11",
    requiring({ maxAuthAgeMs: 1_000_000 }, { ...AUTHENTICATED, authenticatedAtMs: undefined }),
    "authentication-too-old",
  ],
  [
    "a low assurance level is reported before an old authentication",
    requiring({ minAal: 3, maxAuthAgeMs: 0 }),
    "insufficient-aal",
  ],
  [
    "a missing authentication method is reported before an old authentication",
    requiring({ requiredAmr: ["hwk"], maxAuthAgeMs: 0 }),
    "insufficient-aal",
  ],
];

/** Checks a session against a request's authentication requirements. */
export const REQUIREMENTS = rule({
  title: "authentication requirements",
  fileName: "checks",
  rows: requirementRows,
  typescript: ({ required, authentication, nowMs }) =>
    evaluateRequirements(required, authentication, nowMs) ?? "hold",
  lua: `
  local required, authentication = given.required, given.authentication
  redis.call('HSET', KEYS[2], 'state', 'A')
  if authentication.aal > 0 then
    redis.call('HSET', KEYS[2], 'aal', text(authentication.aal))
  end
  if #authentication.amr > 0 then
    redis.call('HSET', KEYS[2], 'amr', cjson.encode(authentication.amr))
  end
  now = given.nowMs
  return evaluate_requirements({ key = KEYS[2], auth = authentication.authenticatedAtMs }, {
    aal = required.minAal, amr = required.requiredAmr, age = required.maxAuthAgeMs,
  }) or 'hold'`,
});
