import type { SessionEnd, ValidationOutcome } from "../../../session/outcome.js";
import type { SessionPolicy } from "../../../session/policy.js";
import type { Revision } from "../../../session/revision.js";
import type { CheckedFacts } from "../../../session/rules/checks.js";
import { idleDeadlineMs, isTouchDue } from "../../../session/rules/liveness.js";
import type { TokenSlots } from "../../../session/rules/token-slots.js";
import type { CreateCommand } from "../../commands/create-session.js";
import type { Precondition } from "../../commands/precondition.js";
import type { EarlierFacts, SessionRecord } from "../../commands/session-record.js";

/** A session as the memory store keeps it. Fields that never change are readonly. */
export interface MemoryRecord {
  readonly sessionId: string;
  /** The place of the session among all that were created in the partition, from 1. */
  readonly number: number;
  readonly tenantId: string;
  readonly subject: string;
  readonly clientId: string;
  readonly subjectKey: string | undefined;
  readonly tenantKey: string;
  readonly clientKey: string;
  readonly device: CreateCommand["device"];
  readonly policy: SessionPolicy;
  readonly idleTimeoutMs: number;
  readonly touchIntervalMs: number;
  readonly createdAtMs: number;
  readonly absoluteDeadlineMs: number;
  /** Its place in its subject's index is this and its creation, see `subject-index.ts`. */
  indexedFrom: number;
  facts: Buffer;
  /** The facts before the last updates, newest first. */
  history: readonly EarlierFacts[];
  checked: CheckedFacts;
  lastSeenAtMs: number;
  updatedAtMs: number;
  version: number;
  recordedUses: number;
  /** The head when it was created, or the revision of the event that exempted it last. */
  issued: Revision;
  readonly issuedFirst: Revision;
  tokens: TokenSlots;
  /** The revision of the last rotation that was not PERIODIC, or of the creation before it. */
  tokenFamily: Revision;
  recoveryDigest: string | undefined;
  /** The first of the chain of recovered sessions that this one goes on, where it does. */
  chainId: string | undefined;
  /** On that first one: the newest of the line. */
  latestRecoveredId: string | undefined;
  /** The last PERIODIC rotation, for whoever presents the token it left in grace. */
  handOut: HandOut | undefined;
  ended: RecordedEnd | undefined;
}

/** A successor that can be handed out again. */
export interface HandOut {
  readonly nonce: string;
  readonly successorDigest: string;
  readonly revision: Revision;
}

/** An end that was written into the record. Nothing takes it out again (S-08). */
export interface RecordedEnd {
  readonly outcome: ValidationOutcome;
  readonly end: SessionEnd;
  /** The event that ended it; undefined for an expiry, which has none. */
  readonly revision: Revision | undefined;
  /** The session that took over, where one did. */
  readonly successorId: string | undefined;
}

/** The verdict on a session: live, or dead with its answer and its end. */
export type Verdict = { readonly kind: "live" } | ({ readonly kind: "dead" } & RecordedEnd);

/**
 * True if a session does not meet a precondition. Then it does not exist (S-28). A record
 * that is gone may have been anybody's, so whoever asks under a precondition is told
 * nothing of it.
 */
export function isForeign(
  record: MemoryRecord | undefined,
  precondition: Precondition | undefined,
): boolean {
  if (precondition === undefined) {
    return false;
  }
  const { tenantIds, subject, recoveryDigest } = precondition;
  const isOfTenant = tenantIds?.some((id) => id === record?.tenantId) ?? true;
  const isTheirs = subject === undefined || subject === record?.subject;
  const isHeld = recoveryDigest === undefined || recoveryDigest === record?.recoveryDigest;
  return !isOfTenant || !isTheirs || !isHeld;
}

/** Shows the record as the contract has it. */
export function toSessionRecord(
  record: MemoryRecord,
  verdict: Verdict,
  nowMs: number,
): SessionRecord {
  return {
    sessionId: record.sessionId,
    facts: record.facts,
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
 * Computes the instant from which on a dead session's record may be deleted: the end of
 * its retention, or of the window in which it can be recovered, if it died by idleness.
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

/** Writes a use into the record, where the touch interval since the last one is over. */
export function recordUse(record: MemoryRecord, usedAtMs: number): void {
  if (isTouchDue(record, usedAtMs)) {
    record.lastSeenAtMs = usedAtMs;
    record.recordedUses += 1;
  }
}
