import { partitionOf } from "../../session/partition.js";
import { REQUEST_ID_REUSED } from "../commands/request.js";
import type { RotateCommand, RotateResult } from "../commands/rotate-session.js";
import {
  encodeChecked,
  encodePrecondition,
  encodeRequest,
  mutateSession,
  unexpected,
} from "./connection/mutation.js";
import type { RedisLink } from "./connection/redis-link.js";
import { decodeEnd, decodeRecord, parseOutcome } from "./scripts/decode-session.js";
import { decodeRevision, type ReplyList } from "./scripts/reply.js";

/** Replaces a session's token, or returns the result of the rotation that already replaced it. */
export async function rotateSession(
  link: RedisLink,
  command: RotateCommand,
): Promise<RotateResult> {
  const { sessionId, raised } = command;
  const reply = await mutateSession(link, sessionId, {
    script: "rotate_session",
    attempt: "rotate a token",
    command: {
      ...encodeRequest(command.request),
      ...link.auditArgument(command.audit),
      event: command.eventId,
      presented: command.presentedDigest,
      trigger: command.trigger,
      successor: command.successorDigest,
      nonce: command.nonce,
      recovery: command.recoveryDigest,
      harmless: command.harmlessIfLate,
      ...encodePrecondition(command.precondition),
      ...(raised === undefined
        ? {}
        : { version: raised.expectedVersion, ...encodeChecked(raised.checked) }),
    },
    facts: raised?.facts,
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
      throw unexpected("rotate_session", status);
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
