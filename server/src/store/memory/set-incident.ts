import type { SetIncidentCommand, SetIncidentResult } from "../incident.js";
import { runningIncident } from "./partition/held-incident.js";
import type { MemoryPartition } from "./partition/memory-partition.js";

/**
 * Sets or ends the incident mode, unless the partition has already applied a call of the same or a
 * higher rank. The result has the rank of the call that is in effect.
 */
export function setIncident(
  partition: MemoryPartition,
  command: SetIncidentCommand,
): SetIncidentResult {
  const nowMs = partition.now();
  const heldRank = partition.incident.rank;
  const rank = command.leads ? Math.max(nowMs, heldRank + 1, command.rank) : command.rank;
  if (rank > heldRank) {
    const { maxStalenessMs, stopCaching, stopCreating, lastsMs } = command;
    const mode = { maxStalenessMs, stopCaching, stopCreating, endsAtMs: nowMs + lastsMs };
    partition.incident = { mode: lastsMs > 0 ? mode : undefined, rank };
    const { eventId, reasonAdmin } = command;
    partition.audited(command.audit, { eventId, reasonAdmin }, nowMs);
  }
  const leftMs = runningIncident(partition.incident, nowMs)?.leftMs;
  return {
    endsAtMs: leftMs === undefined ? undefined : nowMs + leftMs,
    leaseMaxMs: partition.leaseMaxMs,
    rank: partition.incident.rank,
  };
}
