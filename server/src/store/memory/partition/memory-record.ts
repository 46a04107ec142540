import type { SessionEnd, ValidationOutcome } from "../../../session/outcome.ts";
import type { SessionPolicy } from "../../../session/policy.ts";
import type { Revision } from "../../../session/revision.ts";
import type { StoredAuthentication } from "../../../session/rules/checks.ts";
import { idleDeadlineMs, isTouchDue, touchIntervalOf } from "../../../session/rules/liveness.ts";
import type { TokenSlots } from "../../../session/rules/token-slots.ts";
import type { Precondition } from "../../commands/common.ts";
import type { CreateCommand } from "../../commands/create-session.ts";
import type { EarlierVersion, SessionRecord } from "../../commands/session-record.ts";

/** A session as the memory store keeps it. Fields that never change are readonly. */
export interface MemoryRecord {
  readonly sessionId: string;
  /** The session's number in the partition's order of creation, starting at 1. */
  readonly number: number;
  readonly tenantId: string;
  readonly subject: string;
  readonly clientId: string;
  readonly subjectKey: string | undefined;
  readonly tenantKey: string;
  readonly clientKey: string;
  readonly device: CreateCommand["device"];
  readonly policy: SessionPolicy;
  readonly policyName: string;
  readonly labelDigest: string | undefined;
  idleTimeoutMs: number;
  /**
   * The ceiling of the idle timeout. It is undefined while the session has its policy's timeout,
   * and Infinity after an update changed the timeout of a session without a ceiling.
   */
  maxIdleTimeoutMs: number | undefined;
  readonly touchIntervalMs: number;
  readonly createdAtMs: number;
  readonly absoluteDeadlineMs: number;
  /**
   * Together with the creation time, this determines the position in the subject's index. See
   * `session-index.ts`.
   */
  indexedFrom: number;
  /** Like every Buffer of a record, this is a copy that `unpooled` made. */
  data: Buffer;
  privateData: Buffer | undefined;
  /** Earlier versions of the session data, newest first. */
  history: readonly EarlierVersion[];
  authentication: StoredAuthentication;
  lastSeenAtMs: number;
  updatedAtMs: number;
  version: number;
  recordedUses: number;
  /**
   * The head of the log at the session's creation, or the revision of the last cutoff that exempted
   * it.
   */
  issued: Revision;
  readonly issuedFirst: Revision;
  tokens: TokenSlots;
  /** The revision of the last non-periodic rotation, or of the creation if there was none. */
  tokenFamily: Revision;
  recoveryDigest: string | undefined;
  /** For a recovered session, the id of the original session in its chain of recoveries. */
  chainId: string | undefined;
  /** On the original session of a chain, the id of the latest recovered session. */
  latestRecoveredId: string | undefined;
  /** The id of the session with which a login continued this one, or `BARRED`. */
  continuedAs: string | undefined;
  /**
   * The last periodic rotation, whose result is returned again if the previous token is rotated
   * during its grace period.
   */
  lastRotation: SavedRotation | undefined;
  ended: RecordedEnd | undefined;
}

/** The data that is needed to return a rotation's new token again. */
export interface SavedRotation {
  readonly nonce: string;
  readonly successorDigest: string;
  readonly revision: Revision;
}

/**
 * The end of a session as stored in its record. An ended session never becomes live again (S-08).
 */
export interface RecordedEnd {
  readonly outcome: ValidationOutcome;
  readonly end: SessionEnd;
  /** The revision of the revocation event, or undefined for an expiry, which has no event. */
  readonly revision: Revision | undefined;
  /** The id of the session that replaced this one, if any. */
  readonly successorId: string | undefined;
}

/** Whether a session is live, or else its validation outcome and how it ended. */
export type Verdict = { readonly kind: "live" } | ({ readonly kind: "dead" } & RecordedEnd);

/**
 * True if a session fails a precondition, and must therefore be treated as nonexistent (S-28). A
 * missing record fails any restriction, because it may have belonged to another tenant or subject.
 */
export function failsPrecondition(
  record: MemoryRecord | undefined,
  precondition: Precondition | undefined,
): boolean {
  if (precondition === undefined) {
    return false;
  }
  const { tenantIds, subject, recoveryDigest } = precondition;
  const matchesTenant = tenantIds?.some((id) => id === record?.tenantId) ?? true;
  const matchesSubject = subject === undefined || subject === record?.subject;
  const matchesRecoveryToken =
    recoveryDigest === undefined || recoveryDigest === record?.recoveryDigest;
  return !matchesTenant || !matchesSubject || !matchesRecoveryToken;
}

export function toSessionRecord(
  record: MemoryRecord,
  verdict: Verdict,
  nowMs: number,
): SessionRecord {
  return {
    sessionId: record.sessionId,
    data: record.data,
    state: stateOf(verdict),
    createdAtMs: record.createdAtMs,
    lastSeenAtMs: record.lastSeenAtMs,
    idleTimeoutMs: record.idleTimeoutMs,
    absoluteDeadlineMs: record.absoluteDeadlineMs,
    updatedAtMs: record.updatedAtMs,
    version: record.version,
    recordedUses: record.recordedUses,
    issued: record.issued,
    end: verdict.kind === "live" ? undefined : verdict.end,
    nowMs,
  };
}

/**
 * Returns the time from which an ended session's record may be deleted. That is the end of the
 * recovery window for a recoverable idle expiry, and otherwise the end of the retention period.
 */
export function retainedUntilMs(record: MemoryRecord, dead: RecordedEnd): number {
  const { retentionMs, recoveryWindowMs } = record.policy;
  return dead.outcome === "expired-idle" && recoveryWindowMs > 0
    ? idleDeadlineMs(record) + recoveryWindowMs
    : dead.end.atMs + retentionMs;
}

/** True if a dead session can still be recovered, and so stays in its subject's index. */
export function isRecoverable(record: MemoryRecord, dead: RecordedEnd, nowMs: number): boolean {
  return (
    dead.outcome === "expired-idle" &&
    record.policy.recoveryWindowMs > 0 &&
    nowMs < retainedUntilMs(record, dead)
  );
}

function stateOf(verdict: Verdict): SessionRecord["state"] {
  if (verdict.kind === "live") {
    return "active";
  }
  const hasExpired = verdict.outcome === "expired-idle" || verdict.outcome === "expired-absolute";
  return hasExpired ? "expired" : "revoked";
}

/** Returns `ValidateReply.touchDueInMs`. `isTouched` is true if this call has touched the session. */
export function touchDueInMs(record: MemoryRecord, nowMs: number, isTouched = false): number {
  if (record.subject === "" && !isTouched && record.recordedUses === 0) return 0;
  return Math.max(0, Math.floor(record.lastSeenAtMs + touchIntervalOf(record) - nowMs));
}

/** Records activity in the session, unless the last touch was written too recently. */
export function recordTouch(record: MemoryRecord, usedAtMs: number): void {
  if (isTouchDue(record, usedAtMs)) {
    record.lastSeenAtMs = usedAtMs;
    record.recordedUses += 1;
  }
}
