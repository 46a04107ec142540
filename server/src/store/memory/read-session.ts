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
  const named = partition.records.get(sessionId);
  if (named === undefined || isForeign(named, precondition)) return undefined;
  const record = latest === true ? findLatestRecovered(partition, named) : named;
  return {
    ...partition.show(record, partition.now()),
    ...(history === true && { history: record.history }),
    ...(privateFacts === true && { privateFacts: record.privateFacts }),
  };
}
