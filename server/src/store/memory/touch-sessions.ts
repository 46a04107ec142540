import type { ValidationOutcome } from "../../session/outcome.js";
import { findToken } from "../../session/rules/token-slots.js";
import type { SessionUse } from "../commands/touch-sessions.js";
import type { MemoryPartition } from "./partition/memory-partition.js";
import { isForeign, type MemoryRecord, recordUse } from "./partition/memory-record.js";

/**
 * Records touches for earlier cache hits. A touch does not revive a session that has ended since
 * the cache hit.
 */
export function touchSessions(
  partition: MemoryPartition,
  uses: readonly SessionUse[],
  tenantIds: readonly string[] | undefined,
): readonly ValidationOutcome[] {
  return uses.map((use) => touchSession(partition, use, tenantIds));
}

function touchSession(
  partition: MemoryPartition,
  use: SessionUse,
  tenantIds: readonly string[] | undefined,
): ValidationOutcome {
  const nowMs = partition.now();
  const record = partition.records.get(use.sessionId);
  if (isForeign(record, tenantIds && { tenantIds }) || isOfAnother(record, use)) {
    return "not-found";
  }
  const standing = record && findToken(record.tokens, use.tokenDigest, nowMs);
  if (record === undefined || standing === undefined || standing.kind === "unknown") {
    return "not-found";
  }
  const verdict = partition.judge(record, nowMs);
  if (verdict.kind === "dead") {
    return verdict.outcome;
  }
  if (standing.kind === "retired") {
    return "rotated";
  }
  recordUse(record, nowMs - Math.max(use.idleForMs, 0));
  return "valid";
}

function isOfAnother(record: MemoryRecord | undefined, { tenantId }: SessionUse): boolean {
  return tenantId !== undefined && tenantId !== record?.tenantId;
}
