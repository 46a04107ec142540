import type { SessionEnd, ValidationOutcome } from "../../../session/outcome.js";
import { nextDeadlineMs } from "../../../session/rules/liveness.js";
import { isReuse } from "../../../session/rules/token-reuse.js";
import type { CreateCommand, CreateResult } from "../../commands/create-session.js";
import type { MemoryPartition } from "./memory-partition.js";
import { isForeign, isRecoverable, type MemoryRecord, retainedUntilMs } from "./memory-record.js";
import { RECOVERED_FROM } from "./subject-index.js";

/*
 * Recovery: a session that ended by idleness goes on as a new one. `lua/lib/recovery.lua` is the
 * twin, and gives the reasons.
 */

type Unrecoverable = Extract<CreateResult, { kind: "unrecoverable" }>;

/**
 * Finds the session that a creation recovers, or the reason that it cannot be. A token that was
 * spent and comes back late ends what it bought.
 */
export function findRecoverable(
  partition: MemoryPartition,
  command: CreateCommand,
  nowMs: number,
): MemoryRecord | Unrecoverable | undefined {
  const { recovers, tenantId, subject } = command;
  if (recovers === undefined) {
    return undefined;
  }
  const { sessionId, recoveryDigest } = recovers;
  const record = partition.records.get(sessionId);
  if (
    record === undefined ||
    isForeign(record, { tenantIds: [tenantId], subject, recoveryDigest })
  ) {
    return refuse("not-found");
  }
  const verdict = partition.judge(record, nowMs);
  if (verdict.kind === "live") {
    return refuse("valid");
  }
  if (isRecoverable(record, verdict, nowMs)) {
    return record;
  }
  const latest = findLatestRecovered(partition, record);
  if (
    latest === record ||
    isRevoked(partition, latest, nowMs) ||
    !isReuse(verdict.end.atMs, nowMs)
  ) {
    return refuse(verdict.outcome, verdict.end);
  }
  const end = {
    ...({ reason: "token-reuse", initiatingEntity: "system", reasonUser: "" } as const),
    atMs: nowMs,
  };
  const { eventId, audit } = command;
  return { ...refuse("revoked", end), revision: partition.revoke(latest, { end, eventId, audit }) };
}

function refuse(outcome: ValidationOutcome, end?: SessionEnd): Unrecoverable {
  return { kind: "unrecoverable", outcome, end, revision: undefined };
}

/** True if a session has ended by an event: a revocation, or another session that took over. */
export function isRevoked(
  partition: MemoryPartition,
  record: MemoryRecord,
  nowMs: number,
): boolean {
  const verdict = partition.judge(record, nowMs);
  return verdict.kind === "dead" && verdict.revision !== undefined;
}

/**
 * Gives a new session what it keeps of the one that it recovers. A recovery proves nothing, so
 * nothing becomes younger by it, and no cutoff misses it.
 */
export function inherit(latest: MemoryRecord, recovered: MemoryRecord): MemoryRecord {
  return {
    ...latest,
    createdAtMs: recovered.createdAtMs,
    issued: recovered.issued,
    issuedFirst: recovered.issuedFirst,
    absoluteDeadlineMs: Math.min(latest.absoluteDeadlineMs, recovered.absoluteDeadlineMs),
    checked: { ...latest.checked, authenticatedAtMs: recovered.checked.authenticatedAtMs },
  };
}

/** Notes that a session, which has its end, was recovered as another one. */
export function handOver(
  partition: MemoryPartition,
  record: MemoryRecord,
  latest: MemoryRecord,
): void {
  const first = partition.records.get(record.chainId ?? "") ?? record;
  first.latestRecoveredId = latest.sessionId;
  latest.chainId = first.sessionId;
  partition.reindex(record, RECOVERED_FROM);
}

/** Finds the session that goes on for one that was recovered. Any other session is returned as is. */
export function findLatestRecovered(
  partition: MemoryPartition,
  record: MemoryRecord,
): MemoryRecord {
  return partition.records.get(latestRecoveredIdOf(partition, record)) ?? record;
}

/** Returns the id of the latest recovered session, also where its record is gone. */
export function latestRecoveredIdOf({ records }: MemoryPartition, record: MemoryRecord): string {
  const { latestRecoveredId } = records.get(record.chainId ?? "") ?? record;
  return latestRecoveredId ?? record.sessionId;
}

/**
 * Computes the instant at which to look again at a session that is kept for its latest recovered
 * session; undefined where it has none, or that one's retention is over too.
 */
export function retainedForChainMs(
  partition: MemoryPartition,
  record: MemoryRecord,
  nowMs: number,
): number | undefined {
  const latest = findLatestRecovered(partition, record);
  if (latest === record) {
    return undefined;
  }
  const verdict = partition.judge(latest, nowMs);
  const atMs = verdict.kind === "live" ? nextDeadlineMs(latest) : retainedUntilMs(latest, verdict);
  return atMs > nowMs ? atMs : undefined;
}
