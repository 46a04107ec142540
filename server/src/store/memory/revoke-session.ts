import { findToken } from "../../session/rules/token-slots.js";
import { REQUEST_ID_REUSED } from "../commands/request.js";
import type { RevokeCommand, RevokeResult } from "../commands/revoke-session.js";
import type { MemoryPartition } from "./partition/memory-partition.js";
import { isForeign, type MemoryRecord } from "./partition/memory-record.js";
import { latestRecoveredIdOf } from "./partition/recovery.js";

/**
 * Revokes one session. An expired session is revoked too, because it could otherwise be recovered.
 * If the session has already been recovered, its latest recovered session is revoked instead.
 */
export function revokeSession(partition: MemoryPartition, command: RevokeCommand): RevokeResult {
  const nowMs = partition.now();
  const { leaseMaxMs } = partition;
  const record = partition.records.get(command.sessionId);
  if (isForeign(record, command.precondition)) {
    return withoutRecord(partition, command, nowMs);
  }
  const known = partition.requests.recall(command.request, nowMs);
  if (known !== undefined) {
    return known.kind === "revoke" ? { ...known, kind: "revoked", leaseMaxMs } : REQUEST_ID_REUSED;
  }
  if (record === undefined) {
    return withoutRecord(partition, command, nowMs);
  }
  if (!holdsToken(record, command.presentedDigest, nowMs)) {
    return { kind: "not-found" };
  }
  const sessionId = latestRecoveredIdOf(partition, record);
  const latest = partition.records.get(sessionId);
  if (latest === undefined) {
    return withoutRecord(partition, { ...command, sessionId }, nowMs);
  }
  const recoveredAs = latest === record ? undefined : latest.sessionId;
  const verdict = partition.judge(latest, nowMs);
  if (verdict.kind === "dead" && verdict.revision !== undefined) {
    return { kind: "already-revoked", revision: verdict.revision, leaseMaxMs, recoveredAs };
  }
  const { reason, initiatingEntity, reasonUser } = command.cause;
  const revision = partition.revoke(latest, {
    end: { reason, atMs: nowMs, initiatingEntity, reasonUser },
    eventId: command.eventId,
    audit: command.audit,
    reasonAdmin: command.cause.reasonAdmin,
  });
  const result = { revision, recoveredAs };
  partition.requests.remember(command.request, { kind: "revoke", ...result }, nowMs);
  return { kind: "revoked", ...result, leaseMaxMs };
}

function withoutRecord(
  partition: MemoryPartition,
  { sessionId, precondition, eventId, tellsCaches }: RevokeCommand,
  atMs: number,
): RevokeResult {
  if (tellsCaches !== true) return { kind: "no-record" };
  for (const [index, tenantId] of (precondition?.tenantIds ?? [""]).entries()) {
    const change = { eventId: `${eventId}.${index + 1}`, trigger: undefined, atMs };
    partition.appendChanged({ sessionId, tenantId }, change);
  }
  return { kind: "told", revision: partition.log.head, leaseMaxMs: partition.leaseMaxMs };
}

function holdsToken(record: MemoryRecord, digest: string | undefined, nowMs: number): boolean {
  return digest === undefined || findToken(record.tokens, digest, nowMs).kind !== "unknown";
}
