import { keyDigest, partitionOf, subjectPartition } from "../../session/partition.ts";
import { REQUEST_ID_REUSED } from "../commands/common.ts";
import type {
  DeviceProgress,
  RevokeCommand,
  RevokeDeviceCommand,
  RevokeDeviceResult,
  RevokeResult,
  RevokeScopeCommand,
  RevokeScopeResult,
} from "../commands/revoke-sessions.ts";
import type { SessionStore } from "../session-store.ts";
import { StoreUnavailableError } from "../store-error.ts";
import { batchMutations } from "./connection/batched-mutation.ts";
import {
  encodeCause,
  encodePrecondition,
  encodeRequest,
  encodeScope,
  mutate,
  unexpectedStatus,
} from "./connection/mutation.ts";
import type { ScriptRunner } from "./connection/script-runner.ts";
import type { HeldRecords } from "./held-records.ts";
import { decodeRevision, encodeRevision, type ReplyList } from "./scripts/reply.ts";

/** The most steps of one revocation. Each shortens a long chain of successors by 100 links. */
const REVOKE_STEPS_MAX = 1_000;

/** Returns the store's `revoke` function, which batches the calls of one event loop turn. */
export function createBatchingRevoker(
  runner: ScriptRunner,
  held: HeldRecords,
): SessionStore["revoke"] {
  const runStep = batchMutations<RevokeCommand, RevokeResult | "more">(runner, {
    script: "revoke_session",
    attempt: "revoke a session",
    encode: (command) => ({
      partition: partitionOf(command.sessionId),
      event: command.eventId,
      presented: command.presentedDigest,
      tell: command.notifiesCaches === true ? (command.precondition?.tenantIds ?? [""]) : undefined,
      successors: command.successors,
      ...encodeRequest(command.request),
      ...runner.auditArgument(command.audit, command.cause.reasonAdmin),
      ...encodePrecondition(command.precondition),
      ...encodeCause(command.cause),
    }),
    decode: (reply, command) => {
      held.forget(command.sessionId);
      return reply.text(0) === "MORE" ? "more" : decodeRevocation(reply, command);
    },
  });
  return async (command) => {
    for (let step = 0; step < REVOKE_STEPS_MAX; step += 1) {
      const result = await runStep(command);
      if (result !== "more") return result;
    }
    throw new StoreUnavailableError(
      "Cannot revoke a session: it has too many successors for one call. A retry continues",
      "no",
    );
  };
}

function decodeRevocation(reply: ReplyList, { sessionId }: RevokeCommand): RevokeResult {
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
        kind: "caches-notified",
        revision: decodeRevision(partitionOf(sessionId), reply.text(1)),
        leaseMaxMs: reply.number(2),
      };
    case "REUSED":
      return REQUEST_ID_REUSED;
    default:
      throw unexpectedStatus("revoke_session", status);
  }
}

/** Revokes a group of sessions with a single cutoff event. */
export async function revokeScope(
  runner: ScriptRunner,
  command: RevokeScopeCommand,
): Promise<RevokeScopeResult> {
  const { partition } = command;
  const reply = await mutate(runner, {
    script: "revoke_scope",
    attempt: "revoke sessions",
    partition,
    keys: [],
    command: {
      ...encodeRequest(command.request),
      ...runner.auditArgument(command.audit, command.cause.reasonAdmin),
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
      throw unexpectedStatus("revoke_scope", status);
  }
}

/** Revokes one batch of a subject's sessions on one device. */
export async function revokeDevice(
  runner: ScriptRunner,
  command: RevokeDeviceCommand,
): Promise<RevokeDeviceResult> {
  const { tenantId, subject } = command;
  const partition = subjectPartition(tenantId, subject);
  const reply = await mutate(runner, {
    script: "revoke_device",
    attempt: "revoke a device's sessions",
    partition,
    keys: [runner.keys.index(partition, keyDigest(tenantId, subject))],
    command: {
      ...encodeRequest(command.request),
      ...runner.auditArgument(command.audit, command.cause.reasonAdmin),
      event: command.eventId,
      tenant_id: tenantId,
      subject_id: subject,
      device: command.deviceId,
      device_digest: keyDigest(command.subject, command.deviceId),
      if_any: command.ifAny,
      ...encodeCause(command.cause),
      progress: command.progress && encodeProgress(command.progress),
    },
  });
  const status = reply.text(0);
  switch (status) {
    case "PROGRESS":
      return {
        kind: "progress",
        finished: reply.text(1) === "finished",
        progress: decodeProgress(partition, reply),
        leaseMaxMs: reply.number(8),
      };
    case "REUSED":
      return REQUEST_ID_REUSED;
    default:
      throw unexpectedStatus("revoke_device", status);
  }
}

function encodeProgress(progress: DeviceProgress): object {
  return {
    head: encodeRevision(progress.startHead),
    at: progress.startedAtMs,
    after_id: progress.after?.sessionId ?? "",
    after_at: progress.after?.createdAtMs,
    count: progress.revokedCount,
    revision: encodeRevision(progress.revision),
  };
}

function decodeProgress(partition: number, reply: ReplyList): DeviceProgress {
  const cursorSessionId = reply.text(4);
  return {
    startHead: decodeRevision(partition, reply.text(2)),
    startedAtMs: reply.number(3),
    after:
      cursorSessionId === ""
        ? undefined
        : { sessionId: cursorSessionId, createdAtMs: reply.number(5) },
    revokedCount: reply.number(6),
    revision: decodeRevision(partition, reply.text(7)),
  };
}
