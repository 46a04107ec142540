import type { Revision } from "../../session/revision.js";
import type { PullResult } from "../revocation-log.js";
import { runningIncident } from "./partition/held-incident.js";
import type { MemoryPartition } from "./partition/memory-partition.js";

/** Reads the events after a position, together with the current head and incident mode. */
export function pullRevocations(
  partition: MemoryPartition,
  from: Revision | undefined,
  limit: number,
): PullResult {
  return {
    ...partition.log.pull(from, limit),
    incident: runningIncident(partition.incident, partition.now()),
  };
}
