import type { BindingMode } from "#server/session/policy.js";
import {
  type BindingPresented,
  type BindingRules,
  type CheckedFacts,
  evaluateBinding,
  evaluateRequirements,
  type RequestedRequirements,
} from "#server/session/rules/checks.js";

import { around, type Row, rule } from "./rule.js";

interface Comparison extends BindingRules {
  readonly presented: BindingPresented;
}

const DEVICE = { id: "laptop", ipAddress: "192.0.2.7", userAgent: "Firefox" };
const UNKNOWN_DEVICE = { id: "", ipAddress: "", userAgent: "" };
const HOME: BindingPresented = {
  ipAddress: "192.0.2.7",
  userAgent: "Firefox",
  deviceId: "laptop",
};
const AWAY: BindingPresented = { ipAddress: "198.51.100.1", userAgent: "Safari", deviceId: "" };
const NOTHING: BindingPresented = { ipAddress: "", userAgent: "", deviceId: "" };

/** The modes of address, agent and device. */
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
  ["the same is fine, left off", { presented: HOME, device: DEVICE, modes: OFF }, "fine"],
  ["the same is fine where it warns", { presented: HOME, device: DEVICE, modes: WARN }, "fine"],
  ["the same is fine, enforced", { presented: HOME, device: DEVICE, modes: ENFORCE }, "fine"],
  ["another is fine, left off", { presented: AWAY, device: DEVICE, modes: OFF }, "fine"],
  [
    "every other field is warned of",
    { presented: AWAY, device: DEVICE, modes: WARN },
    "fine ip_address user_agent device_id",
  ],
  [
    "one other field is warned of",
    { presented: { ...HOME, userAgent: "Safari" }, device: DEVICE, modes: WARN },
    "fine user_agent",
  ],
  [
    "one enforced field refuses, beside others that warn",
    { presented: AWAY, device: DEVICE, modes: modes("warn", "warn", "enforce") },
    "refused ip_address user_agent",
  ],
  [
    "another address refuses",
    {
      presented: { ...HOME, ipAddress: "192.0.2.8" },
      device: DEVICE,
      modes: modes("enforce", "off", "off"),
    },
    "refused",
  ],
  [
    "another agent refuses",
    {
      presented: { ...HOME, userAgent: "Safari" },
      device: DEVICE,
      modes: modes("off", "enforce", "off"),
    },
    "refused",
  ],
  [
    "two unknowns are not the same, S-11",
    { presented: NOTHING, device: UNKNOWN_DEVICE, modes: ENFORCE },
    "refused",
  ],
  [
    "two unknowns are the same in no field, S-11",
    { presented: NOTHING, device: UNKNOWN_DEVICE, modes: WARN },
    "fine ip_address user_agent device_id",
  ],
  [
    "an unknown device is no match, S-11",
    { presented: HOME, device: UNKNOWN_DEVICE, modes: ENFORCE },
    "refused",
  ],
];

/** The comparison of a presented device with the session's. */
export const BINDING = rule({
  title: "a binding:",
  stem: "checks",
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
  local told = { mismatch and 'refused' or 'fine' }
  for position, field in ipairs({ 'ip_address', 'user_agent', 'device_id' }) do
    if bit.band(warnings, 2 ^ (position + 2)) > 0 then
      told[#told + 1] = field
    end
  end
  return table.concat(told, ' ')`,
});

interface Demand {
  readonly asked: RequestedRequirements;
  readonly facts: CheckedFacts;
  readonly nowMs: number;
}

const FACTS: CheckedFacts = { aal: 2, amr: ["pwd", "otp"], authenticatedAtMs: 1_000 };
const NO_FACTS: CheckedFacts = { aal: 0, amr: [], authenticatedAtMs: undefined };
const NO_DEMAND: RequestedRequirements = { minAal: 0, maxAuthAgeMs: undefined, requiredAmr: [] };

function ask(asked: Partial<RequestedRequirements>, facts = FACTS, nowMs = 5_000): Demand {
  return { asked: { ...NO_DEMAND, ...asked }, facts, nowMs };
}

const requirementRows: readonly Row<Demand, string>[] = [
  ["nothing, of a session that knows nothing", ask({}, NO_FACTS), "hold"],
  ["a lower level", ask({ minAal: 1 }), "hold"],
  ["the very level", ask({ minAal: 2 }), "hold"],
  ["a higher level", ask({ minAal: 3 }), "insufficient-aal"],
  ["a level, of a session that knows none", ask({ minAal: 1 }, NO_FACTS), "insufficient-aal"],
  ["a method that was used", ask({ requiredAmr: ["otp"] }), "hold"],
  ["all methods that were used", ask({ requiredAmr: ["otp", "pwd"] }), "hold"],
  ["one method more than were used", ask({ requiredAmr: ["otp", "hwk"] }), "insufficient-aal"],
  [
    "a method, of a session that knows none",
    ask({ requiredAmr: ["otp"] }, NO_FACTS),
    "insufficient-aal",
  ],
  ...around("the greatest age", (offset) => ask({ maxAuthAgeMs: 4_000 }, FACTS, 5_000 + offset), [
    "hold",
    "hold",
    "authentication-too-old",
  ]),
  [
    "an age, of a session that knows no instant, S-11",
    ask({ maxAuthAgeMs: 1_000_000 }, { ...FACTS, authenticatedAtMs: undefined }),
    "authentication-too-old",
  ],
  ["level before age", ask({ minAal: 3, maxAuthAgeMs: 0 }), "insufficient-aal"],
  ["methods before age", ask({ requiredAmr: ["hwk"], maxAuthAgeMs: 0 }), "insufficient-aal"],
];

/** The requirements of a request. */
export const REQUIREMENTS = rule({
  title: "requirements of",
  stem: "checks",
  rows: requirementRows,
  typescript: ({ asked, facts, nowMs }) => evaluateRequirements(asked, facts, nowMs) ?? "hold",
  lua: `
  local asked, facts = given.asked, given.facts
  redis.call('HSET', KEYS[2], 'state', 'A')
  if facts.aal > 0 then
    redis.call('HSET', KEYS[2], 'aal', text(facts.aal))
  end
  if #facts.amr > 0 then
    redis.call('HSET', KEYS[2], 'amr', cjson.encode(facts.amr))
  end
  now = given.nowMs
  return evaluate_requirements({ key = KEYS[2], auth = facts.authenticatedAtMs }, {
    aal = asked.minAal, amr = asked.requiredAmr, age = asked.maxAuthAgeMs,
  }) or 'hold'`,
});
