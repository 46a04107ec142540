import type { EventTarget } from "../../session/event.js";
import { keyDigest } from "../../session/partition.js";
import type { Revision } from "../../session/revision.js";
import type { ListCursor } from "../commands/list-sessions.js";
import { REQUEST_ID_REUSED } from "../commands/request.js";
import type {
  RevocationScope,
  RevokeScopeCommand,
  RevokeScopeResult,
} from "../commands/revoke-scope.js";
import { CLIENT_CUTOFFS_MAX, type CutoffScope } from "./partition/cutoff-table.js";
import type { MemoryPartition } from "./partition/memory-partition.js";
import type { MemoryRecord } from "./partition/memory-record.js";
import { beginSettling, SETTLE_MAX, settleEnded } from "./settle-sessions.js";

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
  const known = partition.requests.recall(command.request, nowMs);
  if (known !== undefined) {
    return known.kind === "scope" ? { ...known, kind: "revoked", leaseMaxMs } : REQUEST_ID_REUSED;
  }
  const scope = toCutoffScope(command.scope);
  const createdBeforeMs = boundInstant(command.scope, nowMs);
  const exempt = findExempt(partition, command.scope, nowMs);
  if (exempt === "not-live") {
    return { kind: "except-not-live" };
  }
  if (!partition.cutoffs.hasRoomFor(scope, createdBeforeMs !== undefined)) {
    return { kind: "too-many-cutoffs", limit: CLIENT_CUTOFFS_MAX };
  }
  const index = scope.kind === "subject" ? partition.indexOf(scope.subjectKey) : undefined;
  const indexed = index?.unrecovered ?? 0;
  if (command.scope.kind === "subject" && command.scope.ifAny === true && indexed === 0) {
    return { kind: "no-sessions" };
  }
  const revision = append(partition, command, { createdBeforeMs, nowMs });
  const countEstimate =
    command.scope.kind === "tenant"
      ? (command.scope.countEstimate ?? partition.counts.liveOf(keyDigest(command.scope.tenantId)))
      : indexed - (exempt === undefined ? 0 : 1);
  const { reason, initiatingEntity, reasonUser } = command.cause;
  const end = { reason, atMs: nowMs, initiatingEntity, reasonUser };
  if (scope.kind !== "subject" || indexed > 0) {
    partition.cutoffs.raise(scope, { revision, createdBeforeMs, end });
  }
  if (exempt !== undefined) {
    exempt.issued = revision;
  }
  if (index !== undefined) {
    // Mark a subject's sessions as revoked now, up to the limit of one step. The sweeper handles
    // the rest.
    const records = recordsOf(partition, index.after(undefined, SETTLE_MAX));
    if (command.skipsArchive === true)
      partition.archive.skipping(() => settleEnded(partition, records));
    else settleEnded(partition, records);
  }
  // `indexed` includes the exempted session, which may have used one of this step's slots.
  if (scope.kind !== "subject" || indexed > SETTLE_MAX) {
    beginSettling(partition);
  }
  if (scope.kind === "tenant" && createdBeforeMs === undefined) {
    partition.counts.discount(scope.tenantKey);
  }
  const result = { revision, countEstimate };
  partition.requests.remember(command.request, { kind: "scope", ...result }, nowMs);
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
  partition.audited(audit, { ...event, subject, reasonAdmin, revision }, at.nowMs);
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
function boundInstant(scope: RevocationScope, nowMs: number): number | undefined {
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
  const isTheirs = record?.tenantId === scope.tenantId && record.subject === scope.subject;
  return isTheirs && partition.judge(record, nowMs).kind === "live" ? record : "not-live";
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
