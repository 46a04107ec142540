import type { Clock } from "../base/clock.ts";
import type { Session } from "../base/session.ts";
import { dateAfter } from "./cookie-lifetime.ts";
import type { LoginDetails, SessionOptions } from "./options.ts";
import { decodeSettings, IDLE_MAX_MS, POLICY } from "./session-data.ts";

/* The limits that a login has set, and how the sessions that continue that login keep them. */

/** The time that the authority subtracts from a `notAfterMs`. */
const DEADLINE_MARGIN_MS = 1_000;

/** The record of a login's limits in the session's settings. */
export interface LoginLimits {
  readonly hasOwnPolicy: boolean;
  readonly notAfterMs: number | undefined;
}

export function limitsIn(
  details: LoginDetails,
  options: SessionOptions,
  clock: Clock,
): LoginLimits {
  const { policy: defaultPolicy = POLICY } = options;
  const { policy = defaultPolicy, notAfterMs = Infinity, absoluteTimeoutMs } = details;
  const end = absoluteTimeoutMs === undefined ? undefined : dateAfter(absoluteTimeoutMs, clock);
  const deadlineMs = Math.min(notAfterMs, end?.getTime() ?? Infinity);
  return {
    hasOwnPolicy: policy !== defaultPolicy,
    notAfterMs: deadlineMs === Infinity ? undefined : deadlineMs,
  };
}

/** Returns the limits that a session's login has set, or may have set if there is no record. */
export function limitsOf(
  session: Session,
  { login, policy = POLICY }: SessionOptions,
): LoginLimits {
  const settings = decodeSettings(session.attributes);
  const { hasOwnPolicy, notAfterMs, oldId } = settings ?? {};
  if (hasOwnPolicy !== undefined) return { hasOwnPolicy, notAfterMs };
  const mayHaveLimits = settings === undefined || (login !== undefined && oldId === undefined);
  return {
    hasOwnPolicy: mayHaveLimits && session.policy !== policy,
    notAfterMs: mayHaveLimits ? session.absoluteExpiresAtMs : undefined,
  };
}

/** True if a login keeps the policy that the same user's previous login chose. */
export function inheritsPolicy(
  details: LoginDetails,
  previous: Session,
  options: SessionOptions,
): boolean {
  return details.policy === undefined && limitsOf(previous, options).hasOwnPolicy;
}

/** Completes the details of a login with each limit of the same user's previous session. */
export function inherit(
  details: LoginDetails,
  previous: Session,
  options: SessionOptions,
): LoginDetails {
  const limits = limitsOf(previous, options);
  const keepsPolicy = inheritsPolicy(details, previous, options);
  const notAfterMs = keepsPolicy ? deadlineOf(previous, limits) : limits.notAfterMs;
  const { provider } = previous;
  const maxIdleTimeoutMs = maxIdleMsOf(previous);
  const hasDeadline = (details.notAfterMs ?? details.absoluteTimeoutMs) !== undefined;
  const definedEntries = Object.entries(details as Record<string, unknown>).filter(
    ([, value]) => value !== undefined,
  );
  return {
    ...(provider && { provider }),
    // The policy may require the previous AAL.
    ...(keepsPolicy && { policy: previous.policy, aal: previous.aal, amr: previous.amr }),
    ...(notAfterMs !== undefined && !hasDeadline && { notAfterMs }),
    ...(details.idleTimeoutMs === undefined && { maxIdleTimeoutMs }),
    ...Object.fromEntries(definedEntries),
  };
}

/**
 * Returns the `notAfterMs` that gives a successor the session's deadline. That is the login's own,
 * unless the policy ends the session earlier.
 */
export function deadlineOf(
  { absoluteExpiresAtMs }: Session,
  { notAfterMs = Infinity }: LoginLimits,
): number {
  return notAfterMs <= absoluteExpiresAtMs + DEADLINE_MARGIN_MS ? notAfterMs : absoluteExpiresAtMs;
}

export function idleMsOf({ idleExpiresAtMs = Infinity, lastSeenAtMs }: Session): number {
  return Math.min(idleExpiresAtMs - lastSeenAtMs, IDLE_MAX_MS);
}

/** Returns the longest idle timeout that `maxAge` may give a session. */
export function maxIdleMsOf(session: Session): number {
  const { maxIdleMs, idleMs, oldId } = decodeSettings(session.attributes) ?? {};
  // No login has limited a moved session, whose timeout may be the old store's.
  if (oldId !== undefined) return maxIdleMs ?? IDLE_MAX_MS;
  // Without a record, a timeout that did not come from `maxAge` came from the login or the policy.
  return maxIdleMs ?? (idleMsOf(session) === idleMs ? IDLE_MAX_MS : idleMsOf(session));
}
