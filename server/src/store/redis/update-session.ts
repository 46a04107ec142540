import { partitionOf } from "../../session/partition.js";
import { REQUEST_ID_REUSED } from "../commands/request.js";
import type { UpdateCommand, UpdateResult } from "../commands/update-session.js";
import {
  encodePrecondition,
  encodeRequest,
  mutateSession,
  unexpected,
} from "./connection/mutation.js";
import type { RedisLink } from "./connection/redis-link.js";
import { decodeRecord } from "./scripts/decode-session.js";
import { decodeRevision } from "./scripts/reply.js";

/** Replaces the data or idle timeout of a live session. */
export async function updateSession(
  link: RedisLink,
  command: UpdateCommand,
): Promise<UpdateResult> {
  const { sessionId } = command;
  const reply = await mutateSession(link, sessionId, {
    script: "update_session",
    attempt: "update a session",
    command: {
      ...encodeRequest(command.request),
      ...link.auditArgument(command.audit),
      ...encodePrecondition(command.precondition),
      event: command.eventId,
      version: command.expectedVersion,
      invalidate: command.invalidateCaches,
      history: command.historyVersions ?? 0,
      idle: command.idleTimeoutMs,
    },
    facts: command.facts,
    privateFacts: command.privateFacts,
  });
  const status = reply.text(0);
  switch (status) {
    case "UPDATED":
      return {
        kind: "updated",
        revision: decodeRevision(partitionOf(sessionId), reply.text(1)),
        record: decodeRecord(sessionId, reply.bytes(2)),
      };
    case "CONFLICT":
      return { kind: "version-conflict", version: reply.number(1) };
    case "NOT_LIVE":
      return { kind: "not-live", record: decodeRecord(sessionId, reply.bytes(1)) };
    case "NOT_FOUND":
      return { kind: "not-found" };
    case "REUSED":
      return REQUEST_ID_REUSED;
    default:
      throw unexpected("update_session", status);
  }
}
