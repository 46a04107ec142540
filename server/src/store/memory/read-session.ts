import type { Precondition } from "../commands/precondition.js";
import type { ReadOptions, SessionRecord } from "../commands/session-record.js";
import type { MemoryPartition } from "./partition/memory-partition.js";
import { isForeign } from "./partition/memory-record.js";

/** Reads the record of a session, live or ended. */
export function readSession(
  partition: MemoryPartition,
  sessionId: string,
  {
    precondition,
    history,
    privateFacts,
  }: ReadOptions & { readonly precondition: Precondition | undefined },
): SessionRecord | undefined {
  const record = partition.records.get(sessionId);
  return record === undefined || isForeign(record, precondition)
    ? undefined
    : {
        ...partition.show(record, partition.now()),
        ...(history === true && { history: record.history }),
        ...(privateFacts === true && { privateFacts: record.privateFacts }),
      };
}
