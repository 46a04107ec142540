import type {
  CreateSessionRequest,
  Duration,
  RotateSessionRequest,
  Session,
  SessionLifetime,
} from "@coatcheck/proto";

import { floorMillis } from "../../session/codec/convert.ts";
import type { SessionPolicy } from "../../session/policy.ts";
import { evaluateRequirements, toStoredAuthentication } from "../../session/rules/checks.ts";
import { idleLimitMs } from "../../session/rules/liveness.ts";
import { toStatedAuthentication } from "../../store/codec/session-codec.ts";
import { invalidField } from "../validation/field-rules.ts";
import { policyFor, policyNameOf, type SessionContext } from "./session-context.ts";

/**
 * The time allowed for a creation to reach the store, which equals the SDK's call deadline. It is
 * subtracted from `not_after`, so a session may expire this much early, but not late.
 */
export const CREATION_ALLOWANCE_MS = 1000;

/** A policy as it applies to one new session. */
export interface EffectivePolicy extends SessionPolicy {
  /** The longest idle timeout that an update can set, in ms. Without it, only the policy limits. */
  readonly maxIdleTimeoutMs?: number | undefined;
}

/** The request fields that determine a new session's policy. `policy` must not be empty. */
type PolicyRequest = Pick<
  CreateSessionRequest,
  "tenantId" | "policy" | "lifetime" | "aal" | "amr" | "authenticatedAt"
>;

/**
 * Returns the policy for a new session, with the timeouts shortened as requested. Throws if the
 * tenant has no such policy, or if the policy requires a stronger or more recent authentication.
 */
export function effectivePolicy(
  context: SessionContext,
  requested: PolicyRequest,
  ignoresAge = false,
): EffectivePolicy {
  const policy = policyFor(context, { tenantId: requested.tenantId, name: requested.policy });
  const nowMs = context.clock.wallMs();
  refuseWeakAuthentication(ignoresAge ? { ...policy, maxAuthAgeMs: 0 } : policy, requested, nowMs);
  return requested.lifetime === undefined ? policy : shorten(policy, requested.lifetime, nowMs);
}

/**
 * Chooses the policy name for a session created at login. In order of precedence, it is the
 * requested policy, the `login_policy` of the anonymous session's policy, or that policy itself.
 */
export function policyNameAtLogin(
  context: SessionContext,
  login: Pick<RotateSessionRequest, "policy">,
  anonymous: Pick<Session, "policy">,
): string {
  const currentName = policyNameOf(anonymous.policy);
  const next = context.policies.get(currentName)?.loginPolicy ?? "";
  return [login.policy, next].find((name) => name !== "") ?? currentName;
}

function refuseWeakAuthentication(
  { minAal, maxAuthAgeMs }: SessionPolicy,
  requested: PolicyRequest,
  nowMs: number,
): void {
  const required = {
    minAal,
    maxAuthAgeMs: maxAuthAgeMs === 0 ? undefined : maxAuthAgeMs,
    requiredAmr: [],
  };
  switch (
    evaluateRequirements(
      required,
      toStoredAuthentication(toStatedAuthentication(requested, nowMs), nowMs),
      nowMs,
    )
  ) {
    case "insufficient-aal":
      throw invalidField(
        "aal",
        `at least ${minAal} under this policy`,
        `it is ${requested.aal}; have the user authenticate with a stronger method`,
      );
    case "authentication-too-old":
      throw invalidField(
        "authenticated_at",
        `at most ${maxAuthAgeMs / 1000} s ago under this policy`,
        `it is ${requested.authenticatedAt === undefined ? "unset" : "older"}; ` +
          "have the user authenticate again",
      );
    case undefined:
  }
}

/**
 * Shortens a policy's timeouts. `notAfter` is passed to the store as a remaining duration rather
 * than a timestamp, because the store's time may be ahead of every other clock.
 */
function shorten(policy: SessionPolicy, lifetime: SessionLifetime, nowMs: number): EffectivePolicy {
  const { maxIdleTimeout, idleTimeout = maxIdleTimeout, absoluteTimeout, notAfter } = lifetime;
  const idleMs = Math.min(
    policy.idleTimeoutMs === 0 ? Infinity : policy.idleTimeoutMs,
    millisOf(idleTimeout),
  );
  return {
    ...policy,
    idleTimeoutMs: idleMs === Infinity ? 0 : idleMs,
    maxIdleTimeoutMs:
      idleTimeout &&
      Math.min(idleLimitMs(policy), Math.max(idleMs, millisOf(maxIdleTimeout ?? idleTimeout))),
    absoluteTimeoutMs: Math.min(
      policy.absoluteTimeoutMs,
      millisOf(absoluteTimeout),
      notAfter === undefined
        ? Infinity
        : Math.max(1, floorMillis(notAfter) - nowMs - CREATION_ALLOWANCE_MS),
    ),
  };
}

function millisOf(timeout: Duration | undefined): number {
  return timeout === undefined ? Infinity : floorMillis(timeout);
}
