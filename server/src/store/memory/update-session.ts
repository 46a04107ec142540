import { awaitsSuccessor } from "../../session/outcome.js";
import { idleLimitMs, nextDeadlineMs } from "../../session/rules/liveness.js";
import { findToken } from "../../session/rules/token-slots.js";
import { REQUEST_ID_REUSED } from "../commands/common.js";
import type {
  AnnounceCommand,
  AnnounceResult,
  RewriteCommand,
  RewriteResult,
  UpdateCommand,
  UpdateResult,
} from "../commands/update-session.js";
import { type MemoryPartition, ownerOf } from "./partition/memory-partition.js";
import { failsPrecondition, isRecoverable, type MemoryRecord } from "./partition/memory-record.js";

/** Replaces the data or idle timeout of a live session, if its version is the expected one. */
export function updateSession(partition: MemoryPartition, command: UpdateCommand): UpdateResult {
  const nowMs = partition.now();
  const record = partition.records.get(command.sessionId);
  if (failsPrecondition(record, command.precondition)) {
    return { kind: "not-found" };
  }
  const known = partition.requests.find(command.request, nowMs);
  if (known !== undefined && known.kind !== "update") {
    return REQUEST_ID_REUSED;
  }
  if (record === undefined) {
    return { kind: "not-found" };
  }
  if (known !== undefined) {
    return { kind: "updated", record: partition.snapshot(record, nowMs), revision: known.revision };
  }
  const verdict = partition.statusOf(record, nowMs);
  if (
    verdict.kind === "dead" &&
    !(
      command.includesRecoverable === true &&
      (isRecoverable(record, verdict, nowMs) || awaitsSuccessor(verdict.end))
    )
  ) {
    return { kind: "not-live", record: partition.snapshot(record, nowMs) };
  }
  if (record.version !== command.expectedVersion) {
    return { kind: "version-conflict", version: record.version };
  }
  const { tokenFamily, tokens } = record;
  const { authenticatedAtMs } = record.authentication;
  const isCurrent = findToken(tokens, command.tokenDigest ?? "", nowMs).kind === "current";
  const currentToken = isCurrent ? { authenticatedAtMs, tokenFamily } : undefined;
  if (command.data === undefined && command.idleTimeoutMs === undefined) {
    const revision = partition.log.head;
    return { kind: "updated", record: partition.snapshot(record, nowMs), revision, currentToken };
  }
  const { eventId, data, idleTimeoutMs } = command;
  const isShorter =
    idleTimeoutMs !== undefined && setIdleTimeout(partition, record, { idleTimeoutMs, nowMs });
  const revision =
    command.invalidateCaches || isShorter
      ? partition.appendChanged(record, { eventId, trigger: undefined, atMs: nowMs })
      : partition.log.head;
  partition.appendAudit(command.audit, { eventId, ...ownerOf(record), revision }, nowMs);
  if (data !== undefined) replaceData(record, { ...command, data });
  record.updatedAtMs = nowMs;
  partition.requests.save(command.request, { kind: "update", revision }, nowMs);
  return { kind: "updated", record: partition.snapshot(record, nowMs), revision, currentToken };
}

function replaceData(
  record: MemoryRecord,
  command: UpdateCommand & { readonly data: Buffer },
): void {
  const { version, updatedAtMs, data, history } = record;
  const { historyVersions = 0 } = command;
  record.history = [{ version, updatedAtMs, data }, ...history].slice(0, historyVersions);
  record.data = command.data;
  const { privateData = record.privateData } = command;
  record.privateData = privateData?.length === 0 ? undefined : privateData;
  record.version += 1;
}

/** Sets the idle timeout within the ceiling, and restarts it. Returns true if it is now shorter. */
function setIdleTimeout(
  partition: MemoryPartition,
  record: MemoryRecord,
  { idleTimeoutMs, nowMs }: { readonly idleTimeoutMs: number; readonly nowMs: number },
): boolean {
  const beforeMs = idleLimitMs(record);
  record.maxIdleTimeoutMs ??= Infinity;
  record.idleTimeoutMs = Math.min(idleTimeoutMs, record.maxIdleTimeoutMs);
  record.lastSeenAtMs = nowMs;
  partition.schedule(record, nextDeadlineMs(record));
  return record.idleTimeoutMs < beforeMs;
}

/** Appends the `changed` event of a whole subject. */
export function announceChange(
  partition: MemoryPartition,
  command: AnnounceCommand,
): AnnounceResult {
  const { tenantId, subject, eventId, audit } = command;
  const atMs = partition.now();
  const revision = partition.appendChangedSubject(command, atMs);
  partition.appendAudit(audit, { eventId, tenantId, subject, revision }, atMs);
  return { revision, atMs, leaseMaxMs: partition.leaseMaxMs };
}

/** Replaces a session's stored data and history, if its version equals `expectedVersion`. */
export function rewriteSession(partition: MemoryPartition, command: RewriteCommand): RewriteResult {
  const record = partition.records.get(command.sessionId);
  if (record?.version !== command.expectedVersion) return "overtaken";
  record.data = command.data;
  record.privateData = command.privateData ?? record.privateData;
  record.history = command.history;
  return "rewritten";
}
