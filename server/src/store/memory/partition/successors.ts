import type { SessionEnd } from "../../../session/outcome.ts";
import type { CreateCommand } from "../../commands/create-session.ts";
import type { MemoryPartition } from "./memory-partition.ts";
import type { MemoryRecord } from "./memory-record.ts";
import { latestRecoveredIdOf } from "./recovery.ts";

/*
 * Links an ended session to the login that continues it (P-177). `lua/lib/successor.lua` is the Redis
 * equivalent, and explains the design.
 */

export const BARRED = "-";

/**
 * Returns the id of the last session in the chain of logins and recoveries after `record`, even if
 * its record was deleted. Returns undefined if the chain passes through `ownId`. A successor is
 * always newer, so the walk visits no record twice.
 */
export function lastSuccessorIdOf(
  partition: MemoryPartition,
  record: MemoryRecord,
  ownId: string | undefined,
): string | undefined {
  let id = record.sessionId;
  while (id !== ownId) {
    const link = partition.records.get(id);
    if (link === undefined) return id;
    const recoveredId = latestRecoveredIdOf(partition, link);
    const nextId = recoveredId === id ? link.continuedAs : recoveredId;
    if (nextId === undefined || nextId === BARRED) return id;
    id = nextId;
  }
  return undefined;
}

/** Prevents a successor of an ended session, if its user could still create one. */
export function barSuccessor(record: MemoryRecord, { reason }: SessionEnd): void {
  if (reason === "replaced" || reason === "user-logout") record.continuedAs = BARRED;
}

/** Returns the session that a creation continues, if it has the same tenant and subject. */
export function findContinued(
  { records }: MemoryPartition,
  { continues, tenantId, subject }: CreateCommand,
): MemoryRecord | undefined {
  const record = continues === undefined || subject === "" ? undefined : records.get(continues);
  return record?.tenantId === tenantId && record.subject === subject ? record : undefined;
}
