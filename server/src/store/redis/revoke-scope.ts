import { REQUEST_ID_REUSED } from "../commands/request.js";
import type { RevokeScopeCommand, RevokeScopeResult } from "../commands/revoke-scope.js";
import {
  encodeCause,
  encodeRequest,
  encodeScope,
  mutate,
  unexpected,
} from "./connection/mutation.js";
import type { RedisLink } from "./connection/redis-link.js";
import { decodeRevision } from "./scripts/reply.js";

/** Revokes a group of sessions with a single cutoff event. */
export async function revokeScope(
  link: RedisLink,
  command: RevokeScopeCommand,
): Promise<RevokeScopeResult> {
  const { partition } = command;
  const reply = await mutate(link, {
    script: "revoke_scope",
    attempt: "revoke sessions",
    partition,
    keys: [],
    command: {
      ...encodeRequest(command.request),
      ...link.auditArgument(command.audit, command.cause.reasonAdmin),
      event: command.eventId,
      skips_archive: command.skipsArchive,
      ...encodeScope(command.scope),
      ...encodeCause(command.cause),
    },
  });
  const status = reply.text(0);
  switch (status) {
    case "REVOKED":
      return {
        kind: "revoked",
        revision: decodeRevision(partition, reply.text(1)),
        countEstimate: reply.number(2),
        leaseMaxMs: reply.number(3),
      };
    case "EMPTY":
      return { kind: "no-sessions" };
    case "NOT_LIVE":
      return { kind: "except-not-live" };
    case "TOO_MANY":
      return { kind: "too-many-cutoffs", limit: reply.number(1) };
    case "REUSED":
      return REQUEST_ID_REUSED;
    default:
      throw unexpected("revoke_scope", status);
  }
}
