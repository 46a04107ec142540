import type { Clock } from "../../base/clock.js";
import type { Log } from "../../base/log.js";
import type { Turns } from "../../base/turns.js";
import type { Keyring } from "../../session/cipher.js";
import type { DeniedNames } from "../../session/denied-names.js";
import type { RevocationReason, ValidationOutcome } from "../../session/outcome.js";
import { DEFAULT_POLICY_NAME, type SessionPolicy, type TenantRules } from "../../session/policy.js";
import type { AuditOrigin } from "../../store/commands/audit-origin.js";
import type { ValidateCommand } from "../../store/commands/validate-session.js";
import type { SessionStore } from "../../store/session-store.js";
import type { IncidentBoard } from "../../watch/tail/incident-board.js";
import type { RateLimits } from "../admission/rate-limits.js";
import type { RevocationWaits } from "../calls/revocation-waits.js";
import { RpcError } from "../wire/status.js";

/** The counters of the session service. */
interface SessionCounters {
  /** An answer to ValidateSession, or to one item of a batch. */
  countOutcome(outcome: ValidationOutcome): void;
  /** Refusals that caches found and reported. */
  countCacheRefusals(outcome: ValidationOutcome, refusals: number): void;
  countCreated(): void;
  countEvents(events: number): void;
  /** Sessions that a call ended. Where many end at once, as many as the store estimates. */
  countEnded(reason: RevocationReason, sessions: number): void;
  /** An answer to RecoverSession. */
  countRecovery(outcome: ValidationOutcome): void;
}

/** The session that a request named. */
type RequestedSession = Pick<ValidateCommand, "tenantId" | "sessionId">;

/** The objects that every handler of the session service works with. */
export interface SessionEnvironment {
  /** Takes and shows facts in plain, but for those of a validation: `encrypting-store.ts`. */
  readonly store: SessionStore;
  readonly clock: Clock;
  /** Policies by name; the shipped ones are always among them. */
  readonly policies: ReadonlyMap<string, SessionPolicy>;
  /** The names that no new attribute may have. */
  readonly deniedAttributes: DeniedNames;
  /** The keys of attributes in the store. */
  readonly keyring: Keyring;
  /** The bounds that hold now, also in an incident. */
  readonly incidents: IncidentBoard;
  readonly counters: SessionCounters;
  readonly log: Log;
  readonly rates: RateLimits;
  /** Waits until revocations have gone as far as their callers ask. */
  readonly waits: RevocationWaits;
  /**
   * Changes that read a session, then write it under a version check, by session id. One at a
   * time in this replica, they conflict with those of other replicas only.
   */
  readonly turns: Turns;
  /** Told of a token that was presented from elsewhere than its session is bound to (S-31). */
  readonly onMismatch: (origin: AuditOrigin, asked: RequestedSession) => void;
  /** Told of the same where a cache found it, with the reason for the entry. */
  readonly onReported: (origin: AuditOrigin, asked: RequestedSession, reason: string) => void;
  /** Finds the rules of a tenant; undefined where only those of all tenants hold. */
  tenantRules(tenantId: string): TenantRules | undefined;
}

/** The most attempts at a change that others keep overtaking. */
export const CONFLICT_ATTEMPTS_MAX = 10;

/** The name of the policy that is meant: the default's where none is named. */
export function policyNameOf(named: string): string {
  return named === "" ? DEFAULT_POLICY_NAME : named;
}

/** A policy that is asked for, and the tenant it is for. */
interface PolicyChoice {
  readonly tenantId: string;
  readonly name: string;
}

/**
 * Finds the policy of a name; refuses where the tenant has none of that name. A policy
 * that only others may use is refused in the same words.
 */
export function policyFor(
  environment: SessionEnvironment,
  { tenantId, name }: PolicyChoice,
): SessionPolicy {
  const allowed = environment.tenantRules(tenantId)?.policies;
  const policy =
    allowed === undefined || allowed.has(name) ? environment.policies.get(name) : undefined;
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

/** Throws while an incident stops the creation of sessions. Nothing was applied. */
export function refuseWhileStopped({ incidents }: SessionEnvironment): void {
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

// An incident may be over before its end.
const INCIDENT_RETRY_MS_MAX = 30_000;
