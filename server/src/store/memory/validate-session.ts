import type { ValidationOutcome } from "../../session/outcome.ts";
import { compareRevisions } from "../../session/revision.ts";
import { evaluateBinding, evaluateRequirements } from "../../session/rules/checks.ts";
import { findToken, type TokenStatus } from "../../session/rules/token-slots.ts";
import type { SessionTouch, TouchResult } from "../commands/touch-sessions.ts";
import type { ValidateCommand, ValidateReply } from "../commands/validate-session.ts";
import { StoreBehindError } from "../store-error.ts";
import type { MemoryPartition } from "./partition/memory-partition.ts";
import {
  failsPrecondition,
  isRecoverable,
  type MemoryRecord,
  recordTouch,
  retainedUntilMs,
  touchDueInMs,
} from "./partition/memory-record.ts";

/** The fields of a validation result that describe a rejection. */
type Refusal = Pick<ValidateReply, "outcome" | "end" | "recoverableForMs">;

/** Validates one token, with the checks in the order that `ValidateReply` documents. */
export function validateSession(
  partition: MemoryPartition,
  command: ValidateCommand,
): ValidateReply {
  const asOf = partition.log.head;
  requireMinRevision(partition, command);
  const nowMs = partition.now();
  const record = partition.records.get(command.sessionId);
  if (record === undefined || !matchesTenant(record, command)) {
    return refuse(partition, { outcome: "not-found", end: undefined });
  }
  const tokenStatus = tokenStatusOf(record, command, nowMs);
  const refusal = checkSession(partition, { record, tokenStatus, command, nowMs });
  if (refusal !== undefined) {
    return refuse(partition, refusal);
  }
  const { device, policy, authentication } = record;
  const modes = policy.binding;
  const prefixes = { v4: modes.ipPrefixV4 ?? 0, v6: modes.ipPrefixV6 ?? 0 };
  const binding = evaluateBinding(command.binding, { device, modes, prefixes });
  if (binding.mismatch) {
    return refuse(partition, { outcome: "binding-mismatch", end: undefined });
  }
  const unmetRequirement = evaluateRequirements(command.requirements, authentication, nowMs);
  if (unmetRequirement !== undefined) {
    return refuse(partition, { outcome: unmetRequirement, end: undefined });
  }
  if (command.touch) {
    recordTouch(record, nowMs);
  }
  return {
    outcome: "valid",
    asOf,
    record: partition.snapshot(record, nowMs),
    authenticatedAtMs: authentication.authenticatedAtMs,
    graceLeftMs: tokenStatus.kind === "previous" ? tokenStatus.graceLeftMs : undefined,
    tokenFamily: record.tokenFamily,
    end: undefined,
    recoverableForMs: undefined,
    bindingWarnings: binding.warnings,
    touchDueInMs: touchDueInMs(record, nowMs, command.touch),
  };
}

/**
 * Returns the status of the presented token or token family. An outdated family is treated as a
 * retired token.
 */
function tokenStatusOf(record: MemoryRecord, command: ValidateCommand, nowMs: number): TokenStatus {
  const { tokenFamily, tokenDigest } = command;
  if (tokenFamily === undefined) return findToken(record.tokens, tokenDigest, nowMs);
  return compareRevisions(tokenFamily, record.tokenFamily) === 0
    ? { kind: "current" }
    : { kind: "retired", endedAtMs: nowMs };
}

function requireMinRevision(partition: MemoryPartition, { minRevision }: ValidateCommand): void {
  const head = partition.log.head;
  const isAhead =
    minRevision?.partition === head.partition && compareRevisions(minRevision, head) > 0;
  if (isAhead) {
    throw new StoreBehindError(
      "Cannot validate a token: min_revision is " +
        `${minRevision.generation}-${minRevision.sequence}, but the revocation log of ` +
        `partition ${head.partition} ends at ${head.generation}-${head.sequence}`,
    );
  }
}

function matchesTenant(record: MemoryRecord, command: ValidateCommand): boolean {
  return record.tenantId === command.tenantId;
}

function checkSession(
  partition: MemoryPartition,
  {
    record,
    tokenStatus,
    command,
    nowMs,
  }: {
    readonly record: MemoryRecord;
    readonly tokenStatus: TokenStatus;
    readonly command: ValidateCommand;
    readonly nowMs: number;
  },
): Refusal | undefined {
  const audience = command.audienceClientIds;
  const isInAudience = audience.length === 0 || audience.includes(record.clientId);
  if (tokenStatus.kind === "unknown" || !isInAudience) {
    return { outcome: "not-found", end: undefined };
  }
  const verdict = partition.statusOf(record, nowMs);
  if (verdict.kind === "dead") {
    if (command.tokenFamily === undefined || !isRecoverable(record, verdict, nowMs)) return verdict;
    const untilMs = Math.min(retainedUntilMs(record, verdict), record.absoluteDeadlineMs);
    return { ...verdict, recoverableForMs: untilMs - nowMs };
  }
  return tokenStatus.kind === "retired" ? { outcome: "rotated", end: undefined } : undefined;
}

function refuse(
  partition: MemoryPartition,
  { outcome, end, recoverableForMs }: Refusal,
): ValidateReply {
  return {
    outcome,
    asOf: partition.log.head,
    record: undefined,
    authenticatedAtMs: undefined,
    graceLeftMs: undefined,
    tokenFamily: undefined,
    end,
    recoverableForMs,
    bindingWarnings: [],
    touchDueInMs: 0,
  };
}

/**
 * Records touches for earlier cache hits. A touch does not revive a session that has ended since
 * the cache hit.
 */
export function touchSessions(
  partition: MemoryPartition,
  touches: readonly SessionTouch[],
  tenantIds: readonly string[] | undefined,
): readonly TouchResult[] {
  return touches.map((touch) => {
    const result = touchSession(partition, touch, tenantIds);
    return typeof result === "string" ? { outcome: result, touchDueInMs: 0 } : result;
  });
}

function touchSession(
  partition: MemoryPartition,
  touch: SessionTouch,
  tenantIds: readonly string[] | undefined,
): TouchResult | ValidationOutcome {
  const nowMs = partition.now();
  const record = partition.records.get(touch.sessionId);
  if (failsPrecondition(record, tenantIds && { tenantIds }) || isTenantMismatch(record, touch)) {
    return "not-found";
  }
  const tokenStatus = record && findToken(record.tokens, touch.tokenDigest, nowMs);
  if (record === undefined || tokenStatus === undefined || tokenStatus.kind === "unknown") {
    return "not-found";
  }
  const verdict = partition.statusOf(record, nowMs);
  if (verdict.kind === "dead") {
    return verdict.outcome;
  }
  if (tokenStatus.kind === "retired") {
    return "rotated";
  }
  recordTouch(record, nowMs - Math.max(touch.idleForMs, 0));
  return { outcome: "valid", touchDueInMs: touchDueInMs(record, nowMs, true) };
}

function isTenantMismatch(record: MemoryRecord | undefined, { tenantId }: SessionTouch): boolean {
  return tenantId !== undefined && tenantId !== record?.tenantId;
}
