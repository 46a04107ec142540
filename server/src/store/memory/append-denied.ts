import { DENIED_BATCH_MAX, type DeniedCall } from "../audit-trail.js";
import type { MemoryPartition } from "./partition/memory-partition.js";

/** Appends denied calls to the audit trail, at most `DENIED_BATCH_MAX` of them. */
export function appendDenied(partition: MemoryPartition, calls: readonly DeniedCall[]): void {
  for (const call of calls.slice(0, DENIED_BATCH_MAX)) {
    partition.audit.append("denied", call, partition.now());
  }
}
