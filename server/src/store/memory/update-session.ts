import { unpooled } from "../../base/unpooled.ts";
import { awaitsSuccessor } from "../../session/outcome.ts";
import { keyDigest } from "../../session/partition.ts";
import type { Revision } from "../../session/revision.ts";
import { idleLimitMs, nextDeadlineMs } from "../../session/rules/liveness.ts";
import { findToken } from "../../session/rules/token-slots.ts";
import { REQUEST_ID_REUSED } from "../commands/common.ts";
import {
  type AnnounceCommand,
  type AnnounceResult,
  type RewriteCommand,
  type RewriteResult,
  type SubjectChange,
  TRACKED_SESSIONS_MAX,
  type UpdateCommand,
  type UpdateResult,
} from "../commands/update-session.ts";
import { type MemoryPartition, ownerOf } from "./partition/memory-partition.ts";
import {
  failsPrecondition,
  isRecoverable,
  type MemoryRecord,
  touchDueInMs,
} from "./partition/memory-record.ts";

/** Must match `ORDER_TTL_MS` in `lua/lib/change_order.lua`. */
const ORDER_TTL_MS = 1_200_000;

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
  const { subjectChange } = command;
  const keyDigests = subjectChange
    ? supersededKeys(partition, record, subjectChange).join(" ")
    : "";
  if (keyDigests !== "") return { kind: "superseded", keyDigests };
  if (record.version !== command.expectedVersion) {
    return { kind: "version-conflict", version: record.version };
  }
  const { tokenFamily, tokens } = record;
  const { authenticatedAtMs } = record.authentication;
  const isCurrent = findToken(tokens, command.tokenDigest ?? "", nowMs).kind === "current";
  function updated(current: MemoryRecord, revision: Revision): UpdateResult {
    const token = { authenticatedAtMs, tokenFamily, touchDueInMs: touchDueInMs(current, nowMs) };
    const currentToken = isCurrent ? token : undefined;
    return { kind: "updated", record: partition.snapshot(current, nowMs), revision, currentToken };
  }
  if (
    command.data === undefined &&
    command.idleTimeoutMs === undefined &&
    !command.invalidateCaches
  )
    return updated(record, partition.log.head);
  const { eventId, data, idleTimeoutMs } = command;
  const isShorter =
    idleTimeoutMs !== undefined && setIdleTimeout(partition, record, { idleTimeoutMs, nowMs });
  const event = { eventId, trigger: undefined, atMs: nowMs };
  const revision =
    command.invalidateCaches || isShorter || subjectChange
      ? partition.appendChanged(record, subjectChange ? { ...event, isSubjectWide: true } : event)
      : partition.log.head;
  partition.appendAudit(command.audit, { eventId, ...ownerOf(record), revision }, nowMs);
  if (data !== undefined) replaceData(record, { ...command, data });
  if (subjectChange) recordOrder(partition, record.sessionId, subjectChange);
  record.updatedAtMs = nowMs;
  partition.requests.save(command.request, { kind: "update", revision }, nowMs);
  return updated(record, revision);
}

function replaceData(
  record: MemoryRecord,
  command: UpdateCommand & { readonly data: Buffer },
): void {
  const { version, updatedAtMs, data, history } = record;
  const { historyVersions = 0 } = command;
  record.history = [{ version, updatedAtMs, data }, ...history].slice(0, historyVersions);
  record.data = unpooled(command.data);
  const { privateData } = command;
  if (privateData)
    record.privateData = privateData.length === 0 ? undefined : unpooled(privateData);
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

function supersededKeys(
  partition: MemoryPartition,
  { sessionId, subjectKey = "" }: MemoryRecord,
  { keys, order }: SubjectChange,
): readonly string[] {
  return keys.filter((key) =>
    [sessionId, subjectKey].some((owner) => orderOf(partition, `${owner} ${key}`) >= order),
  );
}

/** Returns the order of the last subject-wide change of `<session id or subject> <key digest>`. */
export function orderOf(partition: MemoryPartition, name: string): number {
  return partition.changeOrders.read(name, partition.now()) ?? 0;
}

function recordOrder(partition: MemoryPartition, owner: string, change: SubjectChange): void {
  for (const name of change.keys.map((key) => `${owner} ${key}`)) {
    const order = Math.max(change.order, orderOf(partition, name));
    partition.changeOrders.write(name, order, partition.now() + ORDER_TTL_MS);
  }
}

/** Appends the `changed` event of a whole subject, or records that its change is complete. */
export function announceChange(
  partition: MemoryPartition,
  command: AnnounceCommand,
): AnnounceResult {
  const { tenantId, subject, eventId, audit, request, completed } = command;
  const { leaseMaxMs } = partition;
  const atMs = partition.now();
  const subjectKey = keyDigest(tenantId, subject);
  if (completed !== undefined) {
    const result = { kind: "completed", ...completed } as const;
    recordOrder(partition, subjectKey, completed);
    partition.requests.save(request, result, atMs);
    return { ...result, leaseMaxMs };
  }
  const known = partition.requests.find(request, atMs);
  if (known?.kind === "completed") return { ...known, leaseMaxMs };
  if (known !== undefined && known.kind !== "announced") return REQUEST_ID_REUSED;
  const revision = partition.appendChangedSubject(command, atMs, { isSubjectWide: true });
  partition.appendAudit(audit, { eventId, tenantId, subject, revision }, atMs);
  const shared = { kind: "announced", revision, leaseMaxMs, isRetry: known !== undefined } as const;
  if (known !== undefined) {
    const mayHaveCopies =
      known.sessionIds.length === TRACKED_SESSIONS_MAX ||
      known.sessionIds.some((id) => partition.records.get(id)?.ended?.end.reason === "replaced");
    return { ...shared, order: known.order, createdUntilMs: mayHaveCopies ? atMs : known.atMs };
  }
  partition.moveMarks.markValues(command, command.values ?? {}, { revision, nowMs: atMs });
  const order = partition.nextNumber();
  const tracked = partition.indexOf(subjectKey)?.after(undefined, TRACKED_SESSIONS_MAX) ?? [];
  const sessionIds = tracked.map(({ sessionId }) => sessionId);
  partition.requests.save(request, { kind: "announced", order, atMs, sessionIds }, atMs);
  return { ...shared, order, createdUntilMs: atMs };
}

/** Replaces a session's stored data and history, if its version equals `expectedVersion`. */
export function rewriteSession(partition: MemoryPartition, command: RewriteCommand): RewriteResult {
  const record = partition.records.get(command.sessionId);
  if (record?.version !== command.expectedVersion) return "overtaken";
  record.data = unpooled(command.data);
  if (command.privateData) record.privateData = unpooled(command.privateData);
  record.history = command.history.map((earlier) => ({ ...earlier, data: unpooled(earlier.data) }));
  return "rewritten";
}
