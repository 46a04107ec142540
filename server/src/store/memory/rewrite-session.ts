import type { RewriteCommand, RewriteResult } from "../commands/rewrite-session.js";
import type { MemoryPartition } from "./partition/memory-partition.js";

/** Replaces a session's stored data and history, if its version equals `expectedVersion`. */
export function rewriteSession(partition: MemoryPartition, command: RewriteCommand): RewriteResult {
  const record = partition.records.get(command.sessionId);
  if (record?.version !== command.expectedVersion) return "overtaken";
  record.facts = command.facts;
  record.privateFacts = command.privateFacts ?? record.privateFacts;
  record.history = command.history;
  return "rewritten";
}
