import type { Precondition } from "../commands/precondition.js";
import type { ReadOptions, SessionRecord } from "../commands/session-record.js";
import type { MemoryPartition } from "./partition/memory-partition.js";
import { isForeign } from "./partition/memory-record.js";
import { findLatestRecovered } from "./partition/recovery.js";

/** Reads the record of a session, live or ended. */
export function readSession(
  partition: MemoryPartition,
  sessionId: string,
  {
    precondition,
    history,
    privateFacts,
    latest,
  }: ReadOptions & { readonly precondition: Precondition | undefined },
): SessionRecord | undefined {
  const record = partition.records.get(sessionId);
  if (record === undefined || isForeign(record, precondition)) return undefined;
  const read = latest === true ? findLatestRecovered(partition, record) : record;
  return {
    ...partition.show(read, partition.now()),
    ...(history === true && { history: read.history }),
    ...(privateFacts === true && { privateFacts: read.privateFacts }),
  };
}
