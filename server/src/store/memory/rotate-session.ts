import { unpooled } from "../../base/unpooled.ts";
import type { ValidationOutcome } from "../../session/outcome.ts";
import { toStoredAuthentication } from "../../session/rules/checks.ts";
import {
  decideRotation,
  rotateImmediately,
  rotateWithGrace,
} from "../../session/rules/rotation.ts";
import { findToken } from "../../session/rules/token-slots.ts";
import { REQUEST_ID_REUSED } from "../commands/common.ts";
import type {
  ReplaceCommand,
  ReplaceResult,
  RotateCommand,
  RotateResult,
} from "../commands/rotate-session.ts";
import { type MemoryPartition, ownerOf } from "./partition/memory-partition.ts";
import {
  type SavedRotation,
  failsPrecondition,
  type MemoryRecord,
} from "./partition/memory-record.ts";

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
  if (failsPrecondition(record, command.precondition)) {
    return refuse("not-found");
  }
  const known = partition.requests.find(command.request, nowMs);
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
    ? rotatedResult(rotation, known)
    : { kind: "superseded", sessionId: command.sessionId };
}

function rotate(rotation: Rotation): RotateResult {
  const { partition, record, command, nowMs } = rotation;
  const tokenStatus = findToken(record.tokens, command.presentedDigest, nowMs);
  if (tokenStatus.kind === "unknown") {
    return refuse("not-found");
  }
  const verdict = partition.statusOf(record, nowMs);
  if (verdict.kind === "dead") {
    return { ...refuse(verdict.outcome), end: verdict.end };
  }
  switch (decideRotation(tokenStatus, command.trigger, nowMs)) {
    case "unknown-token":
      return refuse("not-found");
    case "late-duplicate":
      return refuse("rotated");
    case "reuse":
      return command.harmlessIfLate === true ? refuse("rotated") : revokeForReuse(rotation);
    case "hand-out":
      return record.lastRotation === undefined
        ? refuse("rotated")
        : rotatedResult(rotation, record.lastRotation);
    case "install-with-grace":
    case "install-at-once":
      return installToken(rotation);
  }
}

function installToken(rotation: Rotation): RotateResult {
  const { partition, record, command, nowMs } = rotation;
  const { dataUpdate, trigger, eventId, successorDigest, nonce } = command;
  if (dataUpdate !== undefined && dataUpdate.expectedVersion !== record.version) {
    return { kind: "version-conflict", version: record.version };
  }
  const revision = partition.appendChanged(record, { eventId, trigger, atMs: nowMs });
  partition.appendAudit(command.audit, { eventId, ...ownerOf(record), revision }, nowMs);
  const savedRotation = { nonce, successorDigest, revision };
  if (trigger === "periodic") {
    const graceMs = record.policy.rotationGraceMs;
    record.tokens = rotateWithGrace(record.tokens, successorDigest, { nowMs, graceMs });
    record.lastRotation = savedRotation;
  } else {
    record.tokens = rotateImmediately(record.tokens, successorDigest, nowMs);
    record.tokenFamily = revision;
    record.lastRotation = undefined;
  }
  if (dataUpdate !== undefined) {
    record.data = unpooled(dataUpdate.data);
    record.authentication = toStoredAuthentication(
      dataUpdate.authentication,
      nowMs,
      record.authentication,
    );
    record.version += 1;
  }
  record.recoveryDigest = command.recoveryDigest;
  record.updatedAtMs = nowMs;
  partition.requests.save(command.request, { kind: "rotate", ...savedRotation }, nowMs);
  return rotatedResult(rotation, savedRotation);
}

/**
 * Builds the result of a successful rotation, which includes the remaining grace period of the
 * presented token.
 */
function rotatedResult(
  { partition, record, command, nowMs }: Rotation,
  { nonce, successorDigest, revision }: SavedRotation,
): RotateResult {
  const presented = findToken(record.tokens, command.presentedDigest, nowMs);
  return {
    kind: "rotated",
    nonce,
    successorDigest,
    revision,
    record: partition.snapshot(record, nowMs),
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

/**
 * Ends a live or expired session because a successor replaces it. A retry with the same successor
 * succeeds. A different successor is refused, so that an anonymous session can become only one
 * logged-in session.
 */
export function replaceSession(partition: MemoryPartition, command: ReplaceCommand): ReplaceResult {
  const nowMs = partition.now();
  const record = partition.records.get(command.sessionId);
  const tokenStatus = record && findToken(record.tokens, command.presentedDigest, nowMs);
  if (record === undefined || tokenStatus === undefined || tokenStatus.kind === "unknown") {
    return refuseReplacement("not-found");
  }
  const verdict = partition.statusOf(record, nowMs);
  if (verdict.kind === "dead" && verdict.revision !== undefined) {
    return verdict.successorId === command.successorId
      ? { kind: "replaced", revision: verdict.revision }
      : { ...refuseReplacement(verdict.outcome), end: verdict.end };
  }
  if (tokenStatus.kind === "retired") {
    return refuseReplacement("rotated");
  }
  const revision = partition.revoke(record, {
    end: { reason: "replaced", atMs: nowMs, initiatingEntity: "system", reasonUser: "" },
    eventId: command.eventId,
    successorId: command.successorId,
    audit: command.audit,
  });
  return { kind: "replaced", revision };
}

function refuseReplacement(
  outcome: ValidationOutcome,
): Extract<ReplaceResult, { kind: "refused" }> {
  return { kind: "refused", outcome, end: undefined };
}
