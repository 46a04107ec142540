import type { LimitAction, SessionPolicy } from "../policy.ts";

/*
 * Chooses which of a subject's sessions to evict so that a new one fits within the limits.
 *
 * The memory store uses this code, and Redis uses `lua/lib/session_limit.lua`.
 * `test/store/contract/rules/session-limit.ts` runs the same cases against both.
 */

/**
 * The maximum number of sessions that one step evicts or cleans up, which keeps each step short.
 */
export const STEP_MAX = 10;

/**
 * The number of exempt sessions that a creation scans past. It ignores older sessions, which bounds
 * the work of a login however many sessions a policy without a limit has created.
 */
export const EXEMPT_MAX = 500;

/**
 * Returns the names of the policies whose sessions a login under `policy` neither counts nor evicts
 * for the subject's limit: those with a higher limit, or with none. Policies with equal limits
 * share them. Returns undefined if `policy` has no limit.
 */
export function exemptPolicies(
  policies: ReadonlyMap<string, SessionPolicy>,
  { maxSessionsPerSubject: max }: SessionPolicy,
): readonly string[] | undefined {
  if (max === 0) return undefined;
  const names: string[] = [];
  for (const [name, { maxSessionsPerSubject: ownMax }] of policies) {
    if (ownMax === 0 || ownMax > max) names.push(name);
  }
  return names;
}

/** The fields of a live session that are needed to choose evictions. */
export interface LimitCandidate {
  readonly sessionId: string;
  readonly lastSeenAtMs: number;
}

/** A limit on live sessions, and the action to take if a new session would exceed it. */
export interface SessionLimit {
  /** The maximum number of live sessions, or 0 for no limit. */
  readonly max: number;
  readonly action: LimitAction;
}

/** Either the sessions to evict for a new session, or the decision to deny it. */
type LimitDecision =
  | { readonly kind: "admit"; readonly evict: readonly string[] }
  | { readonly kind: "deny"; readonly liveSessions: number };

/**
 * Applies a limit before a session is created. If the limit was lowered, it evicts as many sessions
 * as necessary.
 *
 * @param live the live sessions that count towards the limit, oldest first.
 */
export function applySessionLimit(
  live: readonly LimitCandidate[],
  { max, action }: SessionLimit,
): LimitDecision {
  const excess = live.length + 1 - max;
  if (max === 0 || excess <= 0) {
    return { kind: "admit", evict: [] };
  }
  switch (action) {
    case "deny":
      return { kind: "deny", liveSessions: live.length };
    case "evict-all":
      return { kind: "admit", evict: idsOf(live) };
    case "evict-oldest":
      return { kind: "admit", evict: idsOf(live.slice(0, excess)) };
    case "evict-least-recently-used": {
      // The sort is stable, so the older session is evicted if two have the same last activity.
      const leastRecentFirst = live.toSorted((a, b) => a.lastSeenAtMs - b.lastSeenAtMs);
      return { kind: "admit", evict: idsOf(leastRecentFirst.slice(0, excess)) };
    }
  }
}

/**
 * Applies the device limit first and then the subject limit. An eviction for the device also frees
 * a slot for the subject. So if the device limit evicts an old session, a user at the subject limit
 * can still log in again on that device.
 *
 * @param live the subject's live sessions, oldest first.
 * @param onDevice the live sessions that count towards the device limit.
 */
export function applyBothLimits(
  { live, onDevice }: Record<"live" | "onDevice", readonly LimitCandidate[]>,
  { subject, device }: Record<"subject" | "device", SessionLimit>,
): LimitDecision | { readonly kind: "device-full"; readonly liveSessions: number } {
  const first = applySessionLimit(onDevice, device);
  if (first.kind === "deny") {
    return { kind: "device-full", liveSessions: first.liveSessions };
  }
  const remaining = live.filter(({ sessionId }) => !first.evict.includes(sessionId));
  const subjectDecision = applySessionLimit(remaining, subject);
  return subjectDecision.kind === "deny"
    ? subjectDecision
    : { kind: "admit", evict: [...first.evict, ...subjectDecision.evict] };
}

/**
 * Returns the sessions that already exceed the limit, in eviction order. The preliminary steps of a
 * creation evict them, and its final step frees the slot for the new session.
 *
 * @param live as for `applySessionLimit`.
 */
export function findSurplus(
  live: readonly LimitCandidate[],
  { max, action }: SessionLimit,
): readonly string[] {
  if (action === "deny") {
    return [];
  }
  const surplusAction = action === "evict-all" ? "evict-oldest" : action;
  const decision = applySessionLimit(live, { max: max + 1, action: surplusAction });
  return decision.kind === "admit" ? decision.evict : [];
}

function idsOf(candidates: readonly LimitCandidate[]): readonly string[] {
  return candidates.map(({ sessionId }) => sessionId);
}
