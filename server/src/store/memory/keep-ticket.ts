import type { ImportMappingCommand } from "../commands/keep-ticket.js";
import type { MemoryPartition } from "./partition/memory-partition.js";

/** Reads an import mapping, writes one that is missing, and keeps it for longer. */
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
