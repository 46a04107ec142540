import { partitionOf } from "../../session/partition.js";
import { REQUEST_ID_REUSED } from "../commands/common.js";
import type {
  RewriteCommand,
  RewriteResult,
  UpdateCommand,
  UpdateResult,
} from "../commands/update-session.js";
import {
  encodePrecondition,
  encodeRequest,
  mutateSession,
  unexpectedStatus,
} from "./connection/mutation.js";
import type { ScriptRunner } from "./connection/script-runner.js";
import { decodeRecord, packHistory } from "./scripts/decode-session.js";
import { decodeRevision, ReplyList } from "./scripts/reply.js";

/** Replaces the data or idle timeout of a live session. */
export async function updateSession(
  runner: ScriptRunner,
  command: UpdateCommand,
): Promise<UpdateResult> {
  const { sessionId } = command;
  const reply = await mutateSession(runner, sessionId, {
    script: "update_session",
    attempt: "update a session",
    command: {
      ...encodeRequest(command.request),
      ...runner.auditArgument(command.audit),
      ...encodePrecondition(command.precondition),
      event: command.eventId,
      version: command.expectedVersion,
      invalidate: command.invalidateCaches,
      history: command.historyVersions ?? 0,
      idle: command.idleTimeoutMs,
      presented: command.tokenDigest,
    },
    data: command.data,
    privateData: command.privateData,
  });
  const status = reply.text(0);
  switch (status) {
    case "UPDATED":
      return {
        kind: "updated",
        revision: decodeRevision(partitionOf(sessionId), reply.text(1)),
        record: decodeRecord(sessionId, reply.bytes(2)),
        currentToken: reply.length > 3 ? decodeCurrentToken(sessionId, reply) : undefined,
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
      throw unexpectedStatus("update_session", status);
  }
}

function decodeCurrentToken(
  sessionId: string,
  reply: ReplyList,
): Extract<UpdateResult, { kind: "updated" }>["currentToken"] {
  const [authenticatedAt, family] = [reply.text(3), reply.text(4)];
  return {
    authenticatedAtMs: authenticatedAt === "" ? undefined : Number(authenticatedAt),
    tokenFamily: family === "" ? undefined : decodeRevision(partitionOf(sessionId), family),
  };
}

/** Replaces a session's stored data and its earlier versions, for example after re-encryption. */
export async function rewriteSession(
  runner: ScriptRunner,
  { sessionId, expectedVersion, data, privateData, history }: RewriteCommand,
): Promise<RewriteResult> {
  const partition = partitionOf(sessionId);
  const reply = await runner.run("rewrite_session", {
    partition,
    attempt: "re-encrypt a session's attributes",
    keys: [runner.keys.head(partition), runner.keys.session(partition, sessionId)],
    args: [
      String(expectedVersion),
      data,
      packHistory(history),
      ...(privateData ? [privateData] : []),
    ],
  });
  const status = new ReplyList(reply).text(0);
  if (status === "REWRITTEN") return "rewritten";
  if (status === "OVERTAKEN") return "overtaken";
  throw unexpectedStatus("rewrite_session", status);
}
