import type { TicketCommand } from "../commands/keep-ticket.js";
import type { MemoryPartition } from "./partition/memory-partition.js";

/** Reads a ticket, writes one that is missing, and keeps it for longer. */
export function keepTicket(
  partition: MemoryPartition,
  { ticket, keepMs, sessionId }: TicketCommand,
): string | undefined {
  const nowMs = partition.now();
  const held = partition.tickets.read(ticket, nowMs);
  if (keepMs === undefined) return held;
  const kept = held ?? sessionId;
  if (kept !== undefined) partition.tickets.write(ticket, kept, nowMs + keepMs);
  return kept;
}
