import { REQUEST_ID_REUSED } from "../commands/request.js";
import type { UpdateCommand, UpdateResult } from "../commands/update-session.js";
import { type MemoryPartition, whose } from "./partition/memory-partition.js";
import { isForeign } from "./partition/memory-record.js";

/** Replaces the data of a live session, if its version equals `expectedVersion`. */
export function updateSession(partition: MemoryPartition, command: UpdateCommand): UpdateResult {
  const nowMs = partition.now();
  const record = partition.records.get(command.sessionId);
  if (isForeign(record, command.precondition)) {
    return { kind: "not-found" };
  }
  const known = partition.requests.recall(command.request, nowMs);
  if (known !== undefined && known.kind !== "update") {
    return REQUEST_ID_REUSED;
  }
  if (record === undefined) {
    return { kind: "not-found" };
  }
  if (known !== undefined) {
    return { kind: "updated", record: partition.show(record, nowMs), revision: known.revision };
  }
  if (partition.judge(record, nowMs).kind === "dead") {
    return { kind: "not-live", record: partition.show(record, nowMs) };
  }
  if (record.version !== command.expectedVersion) {
    return { kind: "version-conflict", version: record.version };
  }
  if (command.facts === undefined) {
    return {
      kind: "updated",
      record: partition.show(record, nowMs),
      revision: partition.log.head,
    };
  }
  const { eventId } = command;
  const revision = command.invalidateCaches
    ? partition.appendChanged(record, { eventId, trigger: undefined, atMs: nowMs })
    : partition.log.head;
  partition.audited(command.audit, { eventId, ...whose(record), revision }, nowMs);
  const { version, updatedAtMs, facts, history } = record;
  const { historyVersions = 0 } = command;
  record.history = [{ version, updatedAtMs, facts }, ...history].slice(0, historyVersions);
  record.facts = command.facts;
  const { privateFacts = record.privateFacts } = command;
  record.privateFacts = privateFacts?.length === 0 ? undefined : privateFacts;
  record.version += 1;
  record.updatedAtMs = nowMs;
  partition.requests.remember(command.request, { kind: "update", revision }, nowMs);
  return { kind: "updated", record: partition.show(record, nowMs), revision };
}
