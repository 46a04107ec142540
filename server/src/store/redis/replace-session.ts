import { partitionOf } from "../../session/partition.js";
import type { ReplaceCommand, ReplaceResult } from "../commands/replace-session.js";
import { mutateSession, unexpected } from "./connection/mutation.js";
import type { RedisLink } from "./connection/redis-link.js";
import { decodeEnd, parseOutcome } from "./scripts/decode-session.js";
import { decodeRevision } from "./scripts/reply.js";

/** Ends a live session because another session replaces it. */
export async function replaceSession(
  link: RedisLink,
  command: ReplaceCommand,
): Promise<ReplaceResult> {
  const reply = await mutateSession(link, command.sessionId, {
    script: "replace_session",
    attempt: "replace a session",
    command: {
      ...link.auditArgument(command.audit),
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
      throw unexpected("replace_session", status);
  }
}
