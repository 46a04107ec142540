import type { LimitAction } from "#server/session/policy.ts";
import {
  applyBothLimits,
  applySessionLimit,
  findSurplus,
  type LimitCandidate,
} from "#server/session/rules/session-limit.ts";

import { type Row, rule } from "./rule.ts";

interface Creation {
  readonly live: readonly LimitCandidate[];
  readonly max: number;
  readonly action: LimitAction;
  /** If true, tests the preliminary steps that trim excess sessions before the creation. */
  readonly isStep?: boolean;
  /** The limit for the new session's device, and the active sessions on that device. */
  readonly device?: {
    readonly max: number;
    readonly action: LimitAction;
    readonly live: readonly LimitCandidate[];
  };
}

/** Active sessions, oldest first. The two newest have the same last activity time. */
const LIVE: readonly LimitCandidate[] = [
  { sessionId: "a", lastSeenAtMs: 50 },
  { sessionId: "b", lastSeenAtMs: 40 },
  { sessionId: "c", lastSeenAtMs: 40 },
];
const ACTIONS = ["deny", "evict-oldest", "evict-least-recently-used", "evict-all"] as const;

function at(max: number, action: LimitAction): Creation {
  return { live: LIVE, max, action };
}

const rows: readonly Row<Creation, string>[] = [
  ...ACTIONS.flatMap((action): Row<Creation, string>[] => [
    [`${action} admits a session below the limit without evicting`, at(4, action), "admit"],
    [`${action} admits a session without evicting if there is no limit`, at(0, action), "admit"],
  ]),
  [
    "a subject's first session is admitted under a limit of one",
    { ...at(1, "evict-oldest"), live: [] },
    "admit",
  ],
  ["deny rejects a new session at the limit", at(3, "deny"), "deny"],
  ["evict-oldest evicts the oldest session at the limit", at(3, "evict-oldest"), "admit a"],
  [
    "evict-least-recently-used evicts the older of two equally idle sessions",
    at(3, "evict-least-recently-used"),
    "admit b",
  ],
  ["evict-all evicts every session at the limit", at(3, "evict-all"), "admit a b c"],
  ["deny rejects a new session above a lowered limit", at(1, "deny"), "deny"],
  [
    "evict-oldest evicts enough of the oldest sessions to meet a lowered limit",
    at(2, "evict-oldest"),
    "admit a b",
  ],
  [
    "evict-least-recently-used evicts enough idle sessions to meet a lowered limit",
    at(2, "evict-least-recently-used"),
    "admit b c",
  ],
];

/** Cases for the preliminary steps of a creation, which trim the sessions down to the limit. */
const stepRows: readonly Row<Creation, string>[] = (
  [
    ["evict-oldest trims nothing at the limit", at(3, "evict-oldest"), "admit"],
    ["evict-all trims nothing at the limit", at(3, "evict-all"), "admit"],
    ["evict-oldest trims the oldest sessions above the limit", at(1, "evict-oldest"), "admit a b"],
    ["evict-all trims only the sessions above the limit", at(1, "evict-all"), "admit a b"],
    [
      "evict-least-recently-used trims the longest idle sessions above the limit",
      at(1, "evict-least-recently-used"),
      "admit b c",
    ],
    ["deny trims nothing above the limit", at(1, "deny"), "admit"],
  ] as const
).map(([name, creation, answer]) => [
  `before a creation, ${name}`,
  { ...creation, isStep: true },
  answer,
]);

/** Cases in which the new session's device also has a limit. Sessions `b` and `c` are on it. */
const deviceRows = (
  [
    [
      "evicting the device's sessions also satisfies the subject's limit",
      3,
      "deny",
      1,
      "evict-all",
      "b c",
    ],
    [
      "the subject's limit evicts the sessions that remain after the device's eviction",
      1,
      "evict-oldest",
      2,
      "evict-oldest",
      "b a c",
    ],
    ["each limit evicts its own oldest session", 2, "evict-oldest", 2, "evict-oldest", "b a"],
    ["nothing is evicted if both limits have capacity", 4, "deny", 3, "deny", ""],
    ["nothing is evicted if the device limit is 0 (unlimited)", 4, "deny", 0, "deny", ""],
  ] as const
).map(([name, max, action, deviceMax, deviceAction, ended]): Row<Creation, string> => [
  `with a subject limit and a device limit, ${name}`,
  { ...at(max, action), device: { max: deviceMax, action: deviceAction, live: LIVE.slice(1) } },
  `admit ${ended}`.trimEnd(),
]);

const deniedRows: readonly Row<Creation, string>[] = [
  [
    "the device limit is reported first if both limits deny a new session",
    { ...at(3, "deny"), device: { max: 2, action: "deny", live: LIVE.slice(1) } },
    "device-full",
  ],
  [
    "the subject limit denies a new session even if the device has capacity",
    { ...at(3, "deny"), device: { max: 3, action: "evict-oldest", live: LIVE.slice(1) } },
    "deny",
  ],
];

/** Decides whether a new session is admitted, and which sessions it evicts. */
export const SESSION_LIMIT = rule({
  title: "session limits",
  fileName: "session-limit",
  rows: [...rows, ...stepRows, ...deviceRows, ...deniedRows],
  typescript: ({ live, isStep, device, ...limit }) => {
    if (isStep === true) {
      return ["admit", ...findSurplus(live, limit)].join(" ");
    }
    const decision =
      device === undefined
        ? applySessionLimit(live, limit)
        : applyBothLimits({ live, onDevice: device.live }, { subject: limit, device });
    return decision.kind === "admit" ? ["admit", ...decision.evict].join(" ") : decision.kind;
  },
  lua: `
  local live, by_id, on_device = {}, {}, {}
  for position, one in ipairs(given.live) do
    live[position] = { id = one.sessionId, last = one.lastSeenAtMs }
    by_id[one.sessionId] = live[position]
  end
  local leaving, is_device_full
  if given.device then
    for position, one in ipairs(given.device.live) do
      on_device[position] = by_id[one.sessionId]
    end
    leaving, is_device_full = apply_both_limits(live, on_device, given, given.device)
  else
    leaving = (given.isStep and find_surplus or apply_session_limit)(live, given.max, given.action)
  end
  local result = { leaving and 'admit' or is_device_full and 'device-full' or 'deny' }
  for _, s in ipairs(leaving or {}) do
    result[#result + 1] = s.id
  end
  return table.concat(result, ' ')`,
});
