import type { SessionEnd, ValidationOutcome } from "../../../session/outcome.ts";
import { idleLimitMs, nextDeadlineMs } from "../../../session/rules/liveness.ts";
import { isReuse } from "../../../session/rules/token-reuse.ts";
import type { CreateCommand, CreateResult } from "../../commands/create-session.ts";
import type { MemoryPartition } from "./memory-partition.ts";
import {
  failsPrecondition,
  isRecoverable,
  type MemoryRecord,
  retainedUntilMs,
} from "./memory-record.ts";
import { RECOVERED_FROM } from "./session-index.ts";

/*
 * Recovery continues a session that expired through inactivity as a new session.
 * `lua/lib/recovery.lua` is the Redis equivalent, and explains the design.
 */

type Unrecoverable = Extract<CreateResult, { kind: "unrecoverable" }>;

/**
 * Finds the session that a creation recovers, or the reason why it cannot be recovered. Returns
 * undefined if the creation is not a recovery. If a used recovery token is presented again after
 * the reuse tolerance, this revokes the latest session that was recovered from that session.
 */
export function findRecoverable(
  partition: MemoryPartition,
  command: CreateCommand,
  nowMs: number,
): MemoryRecord | Unrecoverable | { readonly kind: "outdated" } | undefined {
  const { recovers, tenantId, subject } = command;
  if (recovers === undefined) {
    return undefined;
  }
  const { sessionId, recoveryDigest } = recovers;
  const record = partition.records.get(sessionId);
  if (
    record === undefined ||
    failsPrecondition(record, { tenantIds: [tenantId], subject, recoveryDigest })
  ) {
    return refuse("not-found");
  }
  const verdict = partition.statusOf(record, nowMs);
  if (verdict.kind === "live") {
    return refuse("valid");
  }
  if (isRecoverable(record, verdict, nowMs)) {
    return (recovers.version ?? record.version) === record.version ? record : { kind: "outdated" };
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

/** True if a session was revoked or replaced by another session, as opposed to live or expired. */
export function isRevoked(
  partition: MemoryPartition,
  record: MemoryRecord,
  nowMs: number,
): boolean {
  const verdict = partition.statusOf(record, nowMs);
  return verdict.kind === "dead" && verdict.revision !== undefined;
}

/**
 * Copies the creation time, issue revisions and authentication time of the `recovered` session to
 * the new one, and caps its absolute deadline. A recovery is not an authentication, so it must not
 * make a session look newer or let it escape a cutoff.
 */
export function inherit(latest: MemoryRecord, recovered: MemoryRecord): MemoryRecord {
  return {
    ...latest,
    labelDigest: recovered.labelDigest,
    // A session with an idle timeout of its own keeps it, and its ceiling.
    ...(recovered.maxIdleTimeoutMs !== undefined && {
      idleTimeoutMs: Math.min(idleLimitMs(latest), recovered.idleTimeoutMs),
      maxIdleTimeoutMs: recovered.maxIdleTimeoutMs,
    }),
    createdAtMs: recovered.createdAtMs,
    issued: recovered.issued,
    issuedFirst: recovered.issuedFirst,
    absoluteDeadlineMs: Math.min(latest.absoluteDeadlineMs, recovered.absoluteDeadlineMs),
    authentication: {
      ...latest.authentication,
      authenticatedAtMs: recovered.authentication.authenticatedAtMs,
    },
  };
}

/** Records that the ended session `record` was recovered as the session `latest`. */
export function transfer(
  partition: MemoryPartition,
  record: MemoryRecord,
  latest: MemoryRecord,
): void {
  const first = partition.records.get(record.chainId ?? "") ?? record;
  first.latestRecoveredId = latest.sessionId;
  latest.chainId = first.sessionId;
  partition.reindex(record, RECOVERED_FROM);
}

/**
 * Returns the latest session in the recovery chain of `record`. Returns `record` itself if it was
 * never recovered, or if the latest session's record was deleted.
 */
export function findLatestRecovered(
  partition: MemoryPartition,
  record: MemoryRecord,
): MemoryRecord {
  return partition.records.get(latestRecoveredIdOf(partition, record)) ?? record;
}

/** Returns the id of the latest session in a recovery chain, even if its record was deleted. */
export function latestRecoveredIdOf({ records }: MemoryPartition, record: MemoryRecord): string {
  const { latestRecoveredId } = records.get(record.chainId ?? "") ?? record;
  return latestRecoveredId ?? record.sessionId;
}

/**
 * Returns the time at which the reaper next checks a record that is retained only because it leads
 * to a later recovered session. Returns undefined if there is no such session, or if that session's
 * retention has ended too.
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
  const verdict = partition.statusOf(latest, nowMs);
  const atMs = verdict.kind === "live" ? nextDeadlineMs(latest) : retainedUntilMs(latest, verdict);
  return atMs > nowMs ? atMs : undefined;
}
