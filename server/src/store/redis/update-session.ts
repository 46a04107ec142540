import { keyDigest, partitionOf, subjectPartition } from "../../session/partition.ts";
import { REQUEST_ID_REUSED } from "../commands/common.ts";
import type {
  AnnounceCommand,
  AnnounceResult,
  CurrentToken,
  RewriteCommand,
  RewriteResult,
  UpdateCommand,
  UpdateResult,
} from "../commands/update-session.ts";
import type { SessionStore } from "../session-store.ts";
import { batchMutations } from "./connection/batched-mutation.ts";
import {
  encodePrecondition,
  encodeRequest,
  mutate,
  unexpectedStatus,
} from "./connection/mutation.ts";
import type { ScriptRunner } from "./connection/script-runner.ts";
import { rememberMapping } from "./external-ids.ts";
import type { HeldRecords } from "./held-records.ts";
import { decodeRecord, packHistory } from "./scripts/decode-session.ts";
import { decodeRevision, encodeRevision, ReplyList } from "./scripts/reply.ts";

/** Returns the store's `update` function, which batches the calls of one event loop turn. */
export function createBatchingUpdater(
  runner: ScriptRunner,
  held: HeldRecords,
  costlyUpdates: ReadonlySet<number>,
): SessionStore["update"] {
  return batchMutations<UpdateCommand, UpdateResult>(runner, {
    script: "update_session",
    attempt: "update a session",
    encode: (command, attach) => ({
      partition: partitionOf(command.sessionId),
      event: command.eventId,
      version: command.expectedVersion,
      invalidate: command.invalidateCaches,
      history: command.historyVersions ?? 0,
      idle: command.idleTimeoutMs,
      recoverable: command.includesRecoverable,
      change: command.subjectChange,
      values: command.valuesDigest,
      costly: costlyUpdates.has(partitionOf(command.sessionId)) || undefined,
      presented: command.tokenDigest,
      facts: attach(command.data),
      private: attach(command.data && command.privateData),
      held: attach(command.basis?.storedData),
      held_in: command.basis?.generation,
      ...encodeRequest(command.request),
      ...runner.auditArgument(command.audit),
      ...encodePrecondition(command.precondition),
    }),
    decode: (reply, command) => {
      const result = decodeUpdate(reply, command);
      if (result.kind === "updated") held.hold(result.record, result.revision.generation);
      else held.forget(command.sessionId);
      return result;
    },
  });
}

function decodeUpdate(reply: ReplyList, { sessionId }: UpdateCommand): UpdateResult {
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
    case "SUPERSEDED":
      return { kind: "superseded", keyDigests: reply.text(1) };
    case "REUSED":
      return REQUEST_ID_REUSED;
    default:
      throw unexpectedStatus("update_session", status);
  }
}

function decodeCurrentToken(sessionId: string, reply: ReplyList): CurrentToken {
  const [authenticatedAt, family] = [reply.text(3), reply.text(4)];
  return {
    authenticatedAtMs: authenticatedAt === "" ? undefined : Number(authenticatedAt),
    tokenFamily: family === "" ? undefined : decodeRevision(partitionOf(sessionId), family),
    touchDueInMs: reply.number(5),
  };
}

/** Appends the `changed` event of a whole subject, or records that its change is complete. */
export async function announceChange(
  runner: ScriptRunner,
  { tenantId, subject, eventId, audit, request, completed, values = {} }: AnnounceCommand,
): Promise<AnnounceResult> {
  const partition = subjectPartition(tenantId, subject);
  const subjectDigest = keyDigest(tenantId, subject);
  const reply = await mutate(runner, {
    script: "announce_change",
    attempt: "change a subject's sessions",
    partition,
    keys: [],
    command: {
      event: eventId,
      tenant_id: tenantId,
      subject_id: subject,
      subject: subjectDigest,
      values,
      completed: completed && { ...completed, revision: encodeRevision(completed.revision) },
      ...encodeRequest(request),
      ...runner.auditArgument(audit),
    },
  });
  const status = reply.text(0);
  if (status === "REUSED") return REQUEST_ID_REUSED;
  const revision = decodeRevision(partition, reply.text(1));
  const shared = { revision, leaseMaxMs: reply.number(2) };
  if (status === "COMPLETED")
    return { kind: "completed", ...shared, updatedCount: reply.number(3) };
  const [order, createdUntilMs] = [reply.number(3), reply.number(4)];
  const attempt = reply.text(5);
  if (attempt === "marked") {
    // The event is not replayed. If Redis loses the mark, a revocation's mark takes its place.
    const effect = { scope: "subject", subject: subjectDigest, cutoff: encodeRevision(revision) };
    await rememberMapping(runner, { revision, effect });
  }
  return { kind: "announced", ...shared, order, createdUntilMs, isRetry: attempt === "repeated" };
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
