import { partitionOf } from "../../session/partition.ts";
import { REQUEST_ID_REUSED } from "../commands/common.ts";
import type {
  ReplaceCommand,
  ReplaceResult,
  RotateCommand,
  RotateResult,
} from "../commands/rotate-session.ts";
import {
  encodeAuthentication,
  encodePrecondition,
  encodeRequest,
  mutateSession,
  unexpectedStatus,
} from "./connection/mutation.ts";
import type { ScriptRunner } from "./connection/script-runner.ts";
import { decodeEnd, decodeRecord, parseOutcome } from "./scripts/decode-session.ts";
import { decodeRevision, type ReplyList } from "./scripts/reply.ts";

/** Replaces a session's token, or returns the result of the rotation that already replaced it. */
export async function rotateSession(
  runner: ScriptRunner,
  command: RotateCommand,
): Promise<RotateResult> {
  const { sessionId, dataUpdate } = command;
  const reply = await mutateSession(runner, sessionId, {
    script: "rotate_session",
    attempt: "rotate a token",
    command: {
      ...encodeRequest(command.request),
      ...runner.auditArgument(command.audit),
      event: command.eventId,
      presented: command.presentedDigest,
      trigger: command.trigger,
      successor: command.successorDigest,
      nonce: command.nonce,
      recovery: command.recoveryDigest,
      harmless: command.harmlessIfLate,
      ...encodePrecondition(command.precondition),
      ...(dataUpdate === undefined
        ? {}
        : {
            version: dataUpdate.expectedVersion,
            ...encodeAuthentication(dataUpdate.authentication),
          }),
    },
    data: dataUpdate?.data,
  });
  const status = reply.text(0);
  switch (status) {
    case "ROTATED":
      return toRotated(sessionId, reply);
    case "REFUSED":
      return toRefused(sessionId, reply);
    case "CONFLICT":
      return { kind: "version-conflict", version: reply.number(1) };
    case "SUPERSEDED":
      return { kind: "superseded", sessionId };
    case "REUSED":
      return REQUEST_ID_REUSED;
    default:
      throw unexpectedStatus("rotate_session", status);
  }
}

function toRotated(sessionId: string, reply: ReplyList): RotateResult {
  return {
    kind: "rotated",
    nonce: reply.text(1),
    successorDigest: reply.text(2),
    revision: decodeRevision(partitionOf(sessionId), reply.text(3)),
    previousValidForMs: reply.number(4),
    record: decodeRecord(sessionId, reply.bytes(5)),
  };
}

function toRefused(sessionId: string, reply: ReplyList): RotateResult {
  const revision = reply.text(2);
  return {
    kind: "refused",
    outcome: parseOutcome(reply.text(1)),
    end: decodeEnd(reply.bytes(3)),
    revision: revision === "" ? undefined : decodeRevision(partitionOf(sessionId), revision),
  };
}

/** Ends a live or expired session because another session replaces it. */
export async function replaceSession(
  runner: ScriptRunner,
  command: ReplaceCommand,
): Promise<ReplaceResult> {
  const reply = await mutateSession(runner, command.sessionId, {
    script: "replace_session",
    attempt: "replace a session",
    command: {
      ...runner.auditArgument(command.audit),
      event: command.eventId,
      presented: command.presentedDigest,
      successor: command.successorId,
    },
  });
  const status = reply.text(0);
  switch (status) {
    case "REPLACED":
      return {
        kind: "replaced",
        revision: decodeRevision(partitionOf(command.sessionId), reply.text(1)),
      };
    case "REFUSED":
      return {
        kind: "refused",
        outcome: parseOutcome(reply.text(1)),
        end: decodeEnd(reply.bytes(2)),
      };
    default:
      throw unexpectedStatus("replace_session", status);
  }
}
