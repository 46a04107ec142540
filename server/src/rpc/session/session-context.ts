import type { Clock } from "../../base/clock.ts";
import type { KeyedMutex } from "../../base/keyed-mutex.ts";
import type { Log } from "../../base/log.ts";
import { RpcError } from "../../calls/status.ts";
import type { RateLimits } from "../../overload/limits/rate-limits.ts";
import type { IncidentTracker } from "../../revocations/log/incident-tracker.ts";
import type { Keyring } from "../../session/cipher.ts";
import type { DeniedNames } from "../../session/denied-names.ts";
import type { ValidationOutcome } from "../../session/outcome.ts";
import { DEFAULT_POLICY_NAME, type SessionPolicy, type TenantRules } from "../../session/policy.ts";
import type { AuditOrigin } from "../../store/commands/common.ts";
import type { ValidateCommand } from "../../store/commands/validate-session.ts";
import type { SessionStore } from "../../store/session-store.ts";
import type { PropagationWaiter } from "../common/propagation.ts";
import type { RevocationCounters } from "../common/revocation.ts";
import type { DelegationSigner } from "./delegation-signer.ts";
import type { LoginMarkers } from "./login-markers.ts";
import type { SessionSigner } from "./session-signer.ts";

interface SessionCounters extends RevocationCounters {
  /** Counts the outcome of a ValidateSession call or of one batch item. */
  countOutcome(outcome: ValidationOutcome): void;
  /** Counts validations that SDKs rejected from their caches and then reported. */
  countCacheRefusals(outcome: ValidationOutcome, refusals: number): void;
  countCreated(): void;
  countRecovery(outcome: ValidationOutcome): void;
}

/** The session that a request named. */
type RequestedSession = Pick<ValidateCommand, "tenantId" | "sessionId">;

/** The dependencies of the session service's handlers. */
export interface SessionContext {
  /**
   * Accepts and returns decrypted session data, except that validation results stay encrypted (see
   * `encrypting-store.ts`).
   */
  readonly store: SessionStore;
  readonly clock: Clock;
  /** The policies by name, always including the built-in ones. */
  readonly policies: ReadonlyMap<string, SessionPolicy>;
  /** The names that no new attribute may have. */
  readonly deniedAttributes: DeniedNames;
  /** The keys that encrypt attributes in the store. */
  readonly keyring: Keyring;
  /** The current staleness bound and restrictions, which incident mode can tighten. */
  readonly incidents: IncidentTracker;
  readonly counters: SessionCounters;
  readonly log: Log;
  readonly rateLimits: RateLimits;
  readonly delegationSigner: DelegationSigner;
  readonly sessionSigner: SessionSigner;
  readonly loginMarkers: LoginMarkers;
  /** Waits until a revocation reaches the requested propagation level. */
  readonly propagation: PropagationWaiter;
  /**
   * Serializes read-modify-write changes per session id within this authority instance, so that
   * version conflicts arise only between instances.
   */
  readonly sessionLocks: KeyedMutex;
  /** Called when a token fails its session's binding check (S-31). */
  readonly onMismatch: (origin: AuditOrigin, target: RequestedSession) => void;
  /** Called when an SDK reports a failed binding check. `reason` goes into the audit entry. */
  readonly onReportedMismatch: (
    origin: AuditOrigin,
    target: RequestedSession,
    reason: string,
  ) => void;
  /** Returns a tenant's own rules, or undefined if only the defaults apply. */
  tenantRules(tenantId: string): TenantRules | undefined;
}

/** The maximum number of attempts at a change that keeps hitting version conflicts. */
export const CONFLICT_ATTEMPTS_MAX = 10;

/** Returns the given policy name, or the default policy's name if it is empty. */
export function policyNameOf(name: string): string {
  return name === "" ? DEFAULT_POLICY_NAME : name;
}

/** A requested policy name and the tenant that wants to use it. */
interface PolicyChoice {
  readonly tenantId: string;
  readonly name: string;
}

/**
 * Looks up a policy for a tenant, or throws UNKNOWN_POLICY. The error is the same whether the
 * policy does not exist or is reserved for other tenants.
 */
export function policyFor(
  context: SessionContext,
  { tenantId, name }: PolicyChoice,
): SessionPolicy {
  const allowed = context.tenantRules(tenantId)?.policies;
  const policy =
    allowed === undefined || allowed.has(name) ? context.policies.get(name) : undefined;
  if (policy === undefined) {
    throw new RpcError(
      "UNKNOWN_POLICY",
      "The requested policy does not exist or is not allowed for this tenant; check the name " +
        "against the authority's configuration",
      {
        metadata: { field: "policy" },
      },
    );
  }
  return policy;
}

/** Throws OVERLOADED while incident mode has paused session creation. */
export function refuseWhileStopped({ incidents }: SessionContext): void {
  const stoppedForMs = incidents.creationStoppedForMs;
  if (stoppedForMs > 0) {
    throw new RpcError(
      "OVERLOADED",
      "An operator has paused session creation (incident mode); retry later",
      {
        metadata: { incident: "stop_creating" },
        retryAfterMs: Math.min(Math.ceil(stoppedForMs), INCIDENT_RETRY_MS_MAX),
      },
    );
  }
}

// Cap the retry delay, because an operator may end incident mode early.
const INCIDENT_RETRY_MS_MAX = 30_000;
