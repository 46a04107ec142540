import type { ValidationOutcome } from "../../session/outcome.js";
import { findToken } from "../../session/rules/token-slots.js";
import type { ReplaceCommand, ReplaceResult } from "../commands/replace-session.js";
import type { MemoryPartition } from "./partition/memory-partition.js";

/**
 * Ends a live session because a successor replaces it. A retry with the same successor succeeds. A
 * different successor is refused, so that an anonymous session can become only one logged-in
 * session.
 */
export function replaceSession(partition: MemoryPartition, command: ReplaceCommand): ReplaceResult {
  const nowMs = partition.now();
  const record = partition.records.get(command.sessionId);
  const standing = record && findToken(record.tokens, command.presentedDigest, nowMs);
  if (record === undefined || standing === undefined || standing.kind === "unknown") {
    return refuse("not-found");
  }
  const verdict = partition.judge(record, nowMs);
  if (verdict.kind === "dead") {
    const isRepeat = verdict.successorId === command.successorId;
    return isRepeat && verdict.revision !== undefined
      ? { kind: "replaced", revision: verdict.revision }
      : { ...refuse(verdict.outcome), end: verdict.end };
  }
  if (standing.kind === "retired") {
    return refuse("rotated");
  }
  const revision = partition.revoke(record, {
    end: { reason: "replaced", atMs: nowMs, initiatingEntity: "system", reasonUser: "" },
    eventId: command.eventId,
    successorId: command.successorId,
    audit: command.audit,
  });
  return { kind: "replaced", revision };
}

function refuse(outcome: ValidationOutcome): Extract<ReplaceResult, { kind: "refused" }> {
  return { kind: "refused", outcome, end: undefined };
}
