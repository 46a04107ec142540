import type { EventTarget } from "../../session/event.ts";
import { awaitsSuccessor } from "../../session/outcome.ts";
import { keyDigest } from "../../session/partition.ts";
import { compareRevisions, type Revision } from "../../session/revision.ts";
import { findToken } from "../../session/rules/token-slots.ts";
import { REQUEST_ID_REUSED } from "../commands/common.ts";
import type { ListCursor } from "../commands/read-sessions.ts";
import type {
  DeviceProgress,
  RevocationScope,
  RevokeCommand,
  RevokeDeviceCommand,
  RevokeDeviceResult,
  RevokeResult,
  RevokeScopeCommand,
  RevokeScopeResult,
} from "../commands/revoke-sessions.ts";
import { beginSweep, SWEEP_MAX, sweepRecords } from "./cleanup.ts";
import { CLIENT_CUTOFFS_MAX, type CutoffScope } from "./partition/cutoff-table.ts";
import type { MemoryPartition } from "./partition/memory-partition.ts";
import { failsPrecondition, type MemoryRecord } from "./partition/memory-record.ts";
import { findLatestRecovered, isRevoked, latestRecoveredIdOf } from "./partition/recovery.ts";
import { RECOVERED_FROM } from "./partition/session-index.ts";
import { barSuccessor, lastSuccessorIdOf } from "./partition/successors.ts";

/** The maximum number of the subject's sessions that one batch checks for the device. */
const DEVICE_SCAN_MAX = 100;

/** The maximum number of sessions that one batch revokes, which keeps each step short. */
const DEVICE_END_MAX = 10;

/**
 * Revokes one batch of a subject's sessions on one device. Only sessions that existed at the first
 * batch are affected, so a login during the revocation stays valid. If such a session is recovered
 * in the meantime, its latest recovered session is revoked.
 *
 * The last batch makes caches revalidate the subject's sessions, because they may still hold one
 * that expired here after a forward clock jump.
 */
export function revokeDevice(
  partition: MemoryPartition,
  command: RevokeDeviceCommand,
): RevokeDeviceResult {
  const nowMs = partition.now();
  const { leaseMaxMs } = partition;
  const known = partition.requests.find(command.request, nowMs);
  if (known !== undefined && known.kind !== "device") {
    return REQUEST_ID_REUSED;
  }
  if (known?.finished === true) {
    return { kind: "progress", finished: true, progress: known.progress, leaseMaxMs };
  }
  const from = known?.progress ?? command.progress ?? initialProgress(partition, nowMs);
  const index = partition.indexOf(keyDigest(command.tenantId, command.subject));
  // Read one extra entry to find out whether this is the last batch.
  const found = index?.after(from.after, DEVICE_SCAN_MAX + 1) ?? [];
  let { after, revision, revokedCount } = from;
  let scanned = 0;
  let deviceMatches = 0;
  for (const entry of found.slice(0, DEVICE_SCAN_MAX)) {
    if (deviceMatches === DEVICE_END_MAX) break;
    const record = partition.records.get(entry.sessionId);
    if (record?.device.id === command.deviceId) {
      deviceMatches += 1;
      const latest = findLatestRecovered(partition, record);
      if (isOlder(record, from) && !isRevoked(partition, latest, nowMs)) {
        revokedCount += 1;
        revision = revokeOne(partition, latest, { command, nowMs, number: revokedCount });
      }
    }
    after = entry;
    scanned += 1;
  }
  const finished = scanned === found.length;
  const notifiesCaches = finished && !(revokedCount === 0 && command.ifAny === true);
  const deviceDigest = keyDigest(command.subject, command.deviceId);
  if (notifiesCaches) revision = partition.appendChangedSubject(command, nowMs, { deviceDigest });
  const progress = { ...from, after, revision, revokedCount };
  if (notifiesCaches || !finished) {
    partition.requests.save(command.request, { kind: "device", progress, finished }, nowMs);
  }
  return { kind: "progress", finished, progress, leaseMaxMs };
}

function initialProgress(partition: MemoryPartition, nowMs: number): DeviceProgress {
  const { head } = partition.log;
  return {
    startHead: head,
    startedAtMs: nowMs,
    after: undefined,
    revokedCount: 0,
    revision: head,
  };
}

/**
 * True if the session existed at the first batch. The creation time decides, and the original issue
 * revision breaks a tie within the same millisecond.
 */
function isOlder({ createdAtMs, issuedFirst }: MemoryRecord, from: DeviceProgress): boolean {
  return createdAtMs === from.startedAtMs
    ? compareRevisions(issuedFirst, from.startHead) <= 0
    : createdAtMs < from.startedAtMs;
}

function revokeOne(
  partition: MemoryPartition,
  record: MemoryRecord,
  {
    command,
    nowMs,
    number,
  }: { readonly command: RevokeDeviceCommand; readonly nowMs: number; readonly number: number },
): DeviceProgress["revision"] {
  const { reason, initiatingEntity, reasonUser } = command.cause;
  return partition.revoke(record, {
    end: { reason, atMs: nowMs, initiatingEntity, reasonUser },
    eventId: `${command.eventId}.${number}`,
    audit: command.audit,
    reasonAdmin: command.cause.reasonAdmin,
  });
}

/**
 * Revokes one session. An expired session is revoked too, because it could otherwise be recovered.
 * If the session has already been recovered, its latest recovered session is revoked instead. With
 * `successors`, the same holds for a login that has continued it.
 */
export function revokeSession(partition: MemoryPartition, command: RevokeCommand): RevokeResult {
  const nowMs = partition.now();
  const { leaseMaxMs } = partition;
  const record = partition.records.get(command.sessionId);
  if (failsPrecondition(record, command.precondition)) {
    return revokeUnknownSession(partition, command, nowMs);
  }
  const known = partition.requests.find(command.request, nowMs);
  if (known !== undefined) {
    return known.kind === "revoke" ? { ...known, kind: "revoked", leaseMaxMs } : REQUEST_ID_REUSED;
  }
  if (record === undefined) {
    return revokeUnknownSession(partition, command, nowMs);
  }
  if (!holdsToken(record, command.presentedDigest, nowMs)) {
    return { kind: "not-found" };
  }
  const lastId = command.successors && lastSuccessorIdOf(partition, record, command.successors.own);
  const sessionId = lastId ?? latestRecoveredIdOf(partition, record);
  const latest = partition.records.get(sessionId);
  if (latest === undefined) {
    return revokeUnknownSession(partition, { ...command, sessionId }, nowMs);
  }
  const recoveredAs = latest === record ? undefined : latest.sessionId;
  const verdict = partition.statusOf(latest, nowMs);
  if (verdict.kind === "dead" && verdict.revision !== undefined) {
    if (lastId !== undefined) barSuccessor(latest, verdict.end);
    return { kind: "already-revoked", revision: verdict.revision, leaseMaxMs, recoveredAs };
  }
  const { reason, initiatingEntity, reasonUser } = command.cause;
  const end = { reason, atMs: nowMs, initiatingEntity, reasonUser };
  const revision = partition.revoke(latest, {
    end,
    eventId: command.eventId,
    audit: command.audit,
    reasonAdmin: command.cause.reasonAdmin,
  });
  if (awaitsSuccessor(end)) partition.reindex(latest, RECOVERED_FROM);
  const result = { revision, recoveredAs };
  partition.requests.save(command.request, { kind: "revoke", ...result }, nowMs);
  return { kind: "revoked", ...result, leaseMaxMs };
}

function revokeUnknownSession(
  partition: MemoryPartition,
  { sessionId, precondition, eventId, notifiesCaches }: RevokeCommand,
  atMs: number,
): RevokeResult {
  if (notifiesCaches !== true) return { kind: "no-record" };
  for (const [index, tenantId] of (precondition?.tenantIds ?? [""]).entries()) {
    const change = { eventId: `${eventId}.${index + 1}`, trigger: undefined, atMs };
    partition.appendChanged({ sessionId, tenantId }, change);
  }
  return {
    kind: "caches-notified",
    revision: partition.log.head,
    leaseMaxMs: partition.leaseMaxMs,
  };
}

function holdsToken(record: MemoryRecord, digest: string | undefined, nowMs: number): boolean {
  return digest === undefined || findToken(record.tokens, digest, nowMs).kind !== "unknown";
}

/**
 * Revokes a group of sessions with a cutoff. An exempted session is reissued in the same step,
 * because otherwise it would briefly appear revoked.
 */
export function revokeScope(
  partition: MemoryPartition,
  command: RevokeScopeCommand,
): RevokeScopeResult {
  const nowMs = partition.now();
  const { leaseMaxMs } = partition;
  const known = partition.requests.find(command.request, nowMs);
  if (known !== undefined) {
    return known.kind === "scope" ? { ...known, kind: "revoked", leaseMaxMs } : REQUEST_ID_REUSED;
  }
  const scope = toCutoffScope(command.scope);
  const createdBeforeMs = cappedCreatedBeforeMs(command.scope, nowMs);
  const exempt = findExempt(partition, command.scope, nowMs);
  if (exempt === "not-live") {
    return { kind: "except-not-live" };
  }
  if (!partition.cutoffs.hasCapacityFor(scope, createdBeforeMs !== undefined)) {
    return { kind: "too-many-cutoffs", limit: CLIENT_CUTOFFS_MAX };
  }
  const index = scope.kind === "subject" ? partition.indexOf(scope.subjectKey) : undefined;
  const indexed = index?.unrecovered ?? 0;
  if (command.scope.kind === "subject" && command.scope.ifAny === true && indexed === 0) {
    return { kind: "no-sessions" };
  }
  const revision = append(partition, command, { createdBeforeMs, nowMs });
  partition.moveMarks.markRevocation(command.scope, { revision, nowMs });
  const countEstimate =
    command.scope.kind === "tenant"
      ? (command.scope.countEstimate ??
        partition.counts.liveCount(keyDigest(command.scope.tenantId)))
      : indexed - (exempt === undefined ? 0 : 1);
  const { reason, initiatingEntity, reasonUser } = command.cause;
  const end = { reason, atMs: nowMs, initiatingEntity, reasonUser };
  if (scope.kind !== "subject" || indexed > 0) {
    partition.cutoffs.add(scope, { revision, createdBeforeMs, end });
  }
  if (exempt !== undefined) {
    exempt.issued = revision;
  }
  if (index !== undefined) {
    // Mark a subject's sessions as revoked now, up to the limit of one step. The sweeper handles
    // the rest.
    const records = recordsOf(partition, index.after(undefined, SWEEP_MAX));
    if (command.skipsArchive === true)
      partition.archive.withoutArchiving(() => sweepRecords(partition, records));
    else sweepRecords(partition, records);
  }
  // `indexed` includes the exempted session, which may have used one of this step's slots.
  if (scope.kind !== "subject" || indexed > SWEEP_MAX) {
    beginSweep(partition);
  }
  if (scope.kind === "tenant" && createdBeforeMs === undefined) {
    partition.counts.discount(scope.tenantKey);
  }
  const result = { revision, countEstimate };
  partition.requests.save(command.request, { kind: "scope", ...result }, nowMs);
  return { kind: "revoked", ...result, leaseMaxMs };
}

/** Appends the event of a cutoff, and its entry in the audit trail. */
function append(
  partition: MemoryPartition,
  { scope, cause, eventId, audit }: RevokeScopeCommand,
  at: { readonly createdBeforeMs: number | undefined; readonly nowMs: number },
): Revision {
  const { reason, initiatingEntity, reasonAdmin } = cause;
  const event = {
    eventId,
    tenantId: scope.kind === "all" ? "" : scope.tenantId,
    reason,
    initiatingEntity,
  };
  const revision = partition.append({
    ...event,
    kind: "revoked",
    trigger: undefined,
    target: toTarget(scope, at.createdBeforeMs),
    cutoff: at.createdBeforeMs === undefined,
    atMs: at.nowMs,
  });
  const subject = scope.kind === "subject" ? scope.subject : "";
  partition.appendAudit(audit, { ...event, subject, reasonAdmin, revision }, at.nowMs);
  return revision;
}

function recordsOf(
  partition: MemoryPartition,
  entries: readonly ListCursor[],
): readonly MemoryRecord[] {
  return entries.flatMap(({ sessionId }) => partition.records.get(sessionId) ?? []);
}

function toCutoffScope(scope: RevocationScope): CutoffScope {
  switch (scope.kind) {
    case "subject":
      return { kind: "subject", subjectKey: keyDigest(scope.tenantId, scope.subject) };
    case "tenant": {
      const tenantKey = keyDigest(scope.tenantId);
      return scope.clientId === ""
        ? { kind: "tenant", tenantKey }
        : { kind: "client", tenantKey, clientKey: keyDigest(scope.tenantId, scope.clientId) };
    }
    case "all":
      return { kind: "all" };
  }
}

/**
 * Caps `createdBeforeMs` at the current time, because a future time would revoke sessions that do
 * not exist yet.
 */
function cappedCreatedBeforeMs(scope: RevocationScope, nowMs: number): number | undefined {
  return scope.kind === "tenant" && scope.createdBeforeMs !== undefined
    ? Math.min(scope.createdBeforeMs, nowMs)
    : undefined;
}

function findExempt(
  partition: MemoryPartition,
  scope: RevocationScope,
  nowMs: number,
): MemoryRecord | "not-live" | undefined {
  if (scope.kind !== "subject" || scope.exceptSessionId === undefined) {
    return undefined;
  }
  const record = partition.records.get(scope.exceptSessionId);
  if (record?.tenantId !== scope.tenantId || record.subject !== scope.subject) return "not-live";
  const status = partition.statusOf(record, nowMs);
  if (status.kind === "live") return record;
  // A session that its user has replaced stays in the index until its successor exists.
  const isIndexed = partition.indexOf(record.subjectKey)?.has(record) === true;
  return isIndexed && awaitsSuccessor(status.end) ? undefined : "not-live";
}

function toTarget(scope: RevocationScope, createdBeforeMs: number | undefined): EventTarget {
  switch (scope.kind) {
    case "subject": {
      const { subject, exceptSessionId } = scope;
      return {
        kind: "subject",
        subject,
        except: exceptSessionId === undefined ? [] : [exceptSessionId],
      };
    }
    case "tenant":
      return { kind: "tenant", clientId: scope.clientId, createdBeforeMs };
    case "all":
      return { kind: "all" };
  }
}
