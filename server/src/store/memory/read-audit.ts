import type { AuditPage, AuditQuery, ExportBatch, ExportStep } from "../audit-trail.js";
import type { MemoryPartition } from "./partition/memory-partition.js";

/** Reads entries of the audit trail, newest first. */
export function readAudit(partition: MemoryPartition, query: AuditQuery): AuditPage {
  return partition.audit.read(query);
}

/** Returns the oldest audit entries that have not been exported yet. */
export function exportAudit(partition: MemoryPartition, step: ExportStep): ExportBatch | undefined {
  return partition.audit.export(step, partition.now());
}
