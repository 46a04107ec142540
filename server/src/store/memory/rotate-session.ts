import type { ValidationOutcome } from "../../session/outcome.js";
import { dateFacts } from "../../session/rules/checks.js";
import { decideRotation, succeedAtOnce, succeedWithGrace } from "../../session/rules/rotation.js";
import { findToken } from "../../session/rules/token-slots.js";
import { REQUEST_ID_REUSED } from "../commands/request.js";
import type { RotateCommand, RotateResult } from "../commands/rotate-session.js";
import { type MemoryPartition, whose } from "./partition/memory-partition.js";
import { type HandOut, isForeign, type MemoryRecord } from "./partition/memory-record.js";

/** The context of a rotation whose session record exists. */
interface Rotation {
  readonly partition: MemoryPartition;
  readonly record: MemoryRecord;
  readonly command: RotateCommand;
  readonly nowMs: number;
}

/** Rotates a session's token. A retry gets the successor that the first attempt installed. */
export function rotateSession(partition: MemoryPartition, command: RotateCommand): RotateResult {
  const nowMs = partition.now();
  const record = partition.records.get(command.sessionId);
  if (isForeign(record, command.precondition)) {
    return refuse("not-found");
  }
  const known = partition.requests.recall(command.request, nowMs);
  if (known !== undefined && known.kind !== "rotate") {
    return REQUEST_ID_REUSED;
  }
  if (record === undefined) {
    return known === undefined
      ? refuse("not-found")
      : { kind: "superseded", sessionId: command.sessionId };
  }
  const rotation = { partition, record, command, nowMs };
  if (known === undefined) {
    return rotate(rotation);
  }
  return partition.isUsable(record, known.successorDigest, nowMs)
    ? hand(rotation, known)
    : { kind: "superseded", sessionId: command.sessionId };
}

function rotate(rotation: Rotation): RotateResult {
  const { partition, record, command, nowMs } = rotation;
  const standing = findToken(record.tokens, command.presentedDigest, nowMs);
  if (standing.kind === "unknown") {
    return refuse("not-found");
  }
  const verdict = partition.judge(record, nowMs);
  if (verdict.kind === "dead") {
    return { ...refuse(verdict.outcome), end: verdict.end };
  }
  switch (decideRotation(standing, command.trigger, nowMs)) {
    case "unknown-token":
      return refuse("not-found");
    case "late-duplicate":
      return refuse("rotated");
    case "reuse":
      return command.harmlessIfLate === true ? refuse("rotated") : revokeForReuse(rotation);
    case "hand-out":
      return record.handOut === undefined ? refuse("rotated") : hand(rotation, record.handOut);
    case "install-with-grace":
    case "install-at-once":
      return install(rotation);
  }
}

function install(rotation: Rotation): RotateResult {
  const { partition, record, command, nowMs } = rotation;
  const { raised, trigger, eventId, successorDigest, nonce } = command;
  if (raised !== undefined && raised.expectedVersion !== record.version) {
    return { kind: "version-conflict", version: record.version };
  }
  const revision = partition.appendChanged(record, { eventId, trigger, atMs: nowMs });
  partition.audited(command.audit, { eventId, ...whose(record), revision }, nowMs);
  const handOut = { nonce, successorDigest, revision };
  if (trigger === "periodic") {
    const graceMs = record.policy.rotationGraceMs;
    record.tokens = succeedWithGrace(record.tokens, successorDigest, { nowMs, graceMs });
    record.handOut = handOut;
  } else {
    record.tokens = succeedAtOnce(record.tokens, successorDigest, nowMs);
    record.tokenFamily = revision;
    record.handOut = undefined;
  }
  if (raised !== undefined) {
    record.facts = raised.facts;
    record.checked = dateFacts(raised.checked, nowMs, record.checked);
    record.version += 1;
  }
  record.recoveryDigest = command.recoveryDigest;
  record.updatedAtMs = nowMs;
  partition.requests.remember(command.request, { kind: "rotate", ...handOut }, nowMs);
  return hand(rotation, handOut);
}

/**
 * Builds the result of a successful rotation, which includes the remaining grace period of the
 * presented token.
 */
function hand(
  { partition, record, command, nowMs }: Rotation,
  { nonce, successorDigest, revision }: HandOut,
): RotateResult {
  const presented = findToken(record.tokens, command.presentedDigest, nowMs);
  return {
    kind: "rotated",
    nonce,
    successorDigest,
    revision,
    record: partition.show(record, nowMs),
    previousValidForMs: presented.kind === "previous" ? presented.graceLeftMs : 0,
  };
}

/** Revokes the session, because a token that is presented long after its rotation may be stolen. */
function revokeForReuse({ partition, record, command, nowMs }: Rotation): RotateResult {
  const end = {
    reason: "token-reuse",
    atMs: nowMs,
    initiatingEntity: "system",
    reasonUser: "",
  } as const;
  const revision = partition.revoke(record, {
    end,
    eventId: command.eventId,
    audit: command.audit,
  });
  return { kind: "refused", outcome: "revoked", end, revision };
}

function refuse(outcome: ValidationOutcome): Extract<RotateResult, { kind: "refused" }> {
  return { kind: "refused", outcome, end: undefined, revision: undefined };
}
