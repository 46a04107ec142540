import { partitionOf } from "../../session/partition.js";
import { REQUEST_ID_REUSED } from "../commands/request.js";
import type { RevokeCommand, RevokeResult } from "../commands/revoke-session.js";
import {
  encodeCause,
  encodePrecondition,
  encodeRequest,
  mutateSession,
  unexpected,
} from "./connection/mutation.js";
import type { RedisLink } from "./connection/redis-link.js";
import { decodeRevision } from "./scripts/reply.js";

/** Revokes one session. */
export async function revokeSession(
  link: RedisLink,
  command: RevokeCommand,
): Promise<RevokeResult> {
  const { sessionId } = command;
  const reply = await mutateSession(link, sessionId, {
    script: "revoke_session",
    attempt: "revoke a session",
    command: {
      ...encodeRequest(command.request),
      ...link.auditArgument(command.audit, command.cause.reasonAdmin),
      event: command.eventId,
      presented: command.presentedDigest,
      tell: command.tellsCaches === true ? (command.precondition?.tenantIds ?? [""]) : undefined,
      ...encodePrecondition(command.precondition),
      ...encodeCause(command.cause),
    },
  });
  const status = reply.text(0);
  switch (status) {
    case "REVOKED":
    case "ALREADY": {
      const latestRecoveredId = reply.text(3);
      return {
        kind: status === "REVOKED" ? "revoked" : "already-revoked",
        revision: decodeRevision(partitionOf(sessionId), reply.text(1)),
        leaseMaxMs: reply.number(2),
        recoveredAs: latestRecoveredId === "" ? undefined : latestRecoveredId,
      };
    }
    case "NOT_FOUND":
      return { kind: "not-found" };
    case "NO_RECORD":
      return { kind: "no-record" };
    case "TOLD":
      return {
        kind: "told",
        revision: decodeRevision(partitionOf(sessionId), reply.text(1)),
        leaseMaxMs: reply.number(2),
      };
    case "REUSED":
      return REQUEST_ID_REUSED;
    default:
      throw unexpected("revoke_session", status);
  }
}
