import type {
  CreateSessionRequest,
  Duration,
  RotateSessionRequest,
  Session,
  SessionLifetime,
} from "@coatcheck/proto";

import { floorMillis } from "../../codec/convert.js";
import { statedFacts } from "../../codec/session-codec.js";
import type { SessionPolicy } from "../../session/policy.js";
import { dateFacts, evaluateRequirements } from "../../session/rules/checks.js";
import { invalidField } from "../rules/field-rules.js";
import { policyFor, policyNameOf, type SessionEnvironment } from "./session-environment.js";

/**
 * The time that a creation may take until the store dates it: the deadline of a call of the SDK. A
 * session ends by so much before the instant that its request names, and never after it.
 */
export const CREATION_ALLOWANCE_MS = 1000;

/** The parts of a request for a new session that decide about its terms. `policy` is not empty. */
type RequestedTerms = Pick<
  CreateSessionRequest,
  "tenantId" | "policy" | "lifetime" | "aal" | "amr" | "authenticatedAt"
>;

/**
 * Finds the terms of a new session: its policy, with the shorter life that its request asks for.
 * Refuses where the tenant has no such policy, or the policy asks for a stronger or fresher
 * authentication.
 */
export function termsOf(environment: SessionEnvironment, asked: RequestedTerms): SessionPolicy {
  const policy = policyFor(environment, { tenantId: asked.tenantId, name: asked.policy });
  const nowMs = environment.clock.wallMs();
  refuseWeakAuthentication(policy, asked, nowMs);
  return asked.lifetime === undefined ? policy : shorten(policy, asked.lifetime, nowMs);
}

/**
 * Names the policy of the session that a login makes: the one that the login asks for, or the one
 * that the anonymous session's policy has for logins, or that policy itself.
 */
export function policyNameAtLogin(
  environment: SessionEnvironment,
  login: Pick<RotateSessionRequest, "policy">,
  anonymous: Pick<Session, "policy">,
): string {
  const own = policyNameOf(anonymous.policy);
  const next = environment.policies.get(own)?.loginPolicy ?? "";
  return [login.policy, next].find((name) => name !== "") ?? own;
}

function refuseWeakAuthentication(
  { minAal, maxAuthAgeMs }: SessionPolicy,
  asked: RequestedTerms,
  nowMs: number,
): void {
  const required = {
    minAal,
    maxAuthAgeMs: maxAuthAgeMs === 0 ? undefined : maxAuthAgeMs,
    requiredAmr: [],
  };
  switch (evaluateRequirements(required, dateFacts(statedFacts(asked, nowMs), nowMs), nowMs)) {
    case "insufficient-aal":
      throw invalidField(
        "aal",
        `at least ${minAal} under this policy`,
        `it is ${asked.aal}; have the user authenticate with a stronger method`,
      );
    case "authentication-too-old":
      throw invalidField(
        "authenticated_at",
        `at most ${maxAuthAgeMs / 1000} s ago under this policy`,
        `it is ${asked.authenticatedAt === undefined ? "unset" : "older"}; ` +
          "have the user authenticate again",
      );
    case undefined:
  }
}

/**
 * Shortens the timeouts of a policy. The store is told how much is left until an instant and not the
 * instant: its time may be ahead of the clocks of all others.
 */
function shorten(
  policy: SessionPolicy,
  { idleTimeout, absoluteTimeout, notAfter }: SessionLifetime,
  nowMs: number,
): SessionPolicy {
  const idleMs = Math.min(
    policy.idleTimeoutMs === 0 ? Infinity : policy.idleTimeoutMs,
    millisOf(idleTimeout),
  );
  return {
    ...policy,
    idleTimeoutMs: idleMs === Infinity ? 0 : idleMs,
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
