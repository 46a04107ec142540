import type { ImportMappingCommand } from "../commands/keep-ticket.js";
import type { MemoryPartition } from "./partition/memory-partition.js";

/**
 * Returns the session id of an import mapping. If `keepMs` is set, it also creates a missing
 * mapping to `sessionId`, and retains the mapping for at least that long.
 */
export function keepTicket(
  partition: MemoryPartition,
  { ticket, keepMs, sessionId }: ImportMappingCommand,
): string | undefined {
  const nowMs = partition.now();
  const held = partition.importMappings.read(ticket, nowMs);
  if (keepMs === undefined) return held;
  const kept = held ?? sessionId;
  if (kept !== undefined) partition.importMappings.write(ticket, kept, nowMs + keepMs);
  return kept;
}
