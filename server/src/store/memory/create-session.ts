import { unpooled } from "../../base/unpooled.ts";
import { keyDigest, partitionShare } from "../../session/partition.ts";
import type { Revision } from "../../session/revision.ts";
import { toStoredAuthentication } from "../../session/rules/checks.ts";
import {
  applyBothLimits,
  findSurplus,
  type SessionLimit,
  STEP_MAX,
} from "../../session/rules/session-limit.ts";
import { REQUEST_ID_REUSED } from "../commands/common.ts";
import {
  type CreateCommand,
  type CreateStep,
  UNCHECKED_EVENTS_MAX,
} from "../commands/create-session.ts";
import { StoreUnavailableError } from "../store-error.ts";
import { sweepSessions } from "./cleanup.ts";
import { removeDead, scanSessions } from "./limit-scan.ts";
import type { SavedResult } from "./partition/idempotency-records.ts";
import { type MemoryPartition, ownerOf } from "./partition/memory-partition.ts";
import type { MemoryRecord } from "./partition/memory-record.ts";
import { findRecoverable, transfer, inherit } from "./partition/recovery.ts";
import { BARRED, findContinued } from "./partition/successors.ts";

/**
 * The maximum number of sweep steps that one creation runs to free its tenant's capacity. The
 * background sweeper does the rest.
 */
const SWEEP_STEPS_MAX = 4;

/** The progress of a creation over its steps. */
export interface CreateProgress {
  /** The number of sessions evicted so far, which is used to number their event ids. */
  readonly evicted: number;
  /** The number of steps so far that only swept sessions covered by a cutoff. */
  readonly swept: number;
  /** The ids evicted so far by a multi-step `evict-all`, or undefined if none is in progress. */
  readonly all: readonly string[] | undefined;
}

const NO_PROGRESS: CreateProgress = { evicted: 0, swept: 0, all: undefined };

/** The context of one step of a creation. */
interface Creation {
  readonly partition: MemoryPartition;
  readonly command: CreateCommand;
  readonly progress: CreateProgress;
  readonly subjectKey: string | undefined;
  /** The session that is being recovered, if any. */
  readonly recovered: MemoryRecord | undefined;
  readonly nowMs: number;
}

type Step = CreateStep<CreateProgress>;

/**
 * Runs one step of a creation. An idempotent retry is recognized before any eviction, so that a
 * client that lost the response does not lose another session by retrying.
 *
 * A step examines only the oldest sessions: as many as the limit allows, plus a few. If the subject
 * has more, the step evicts the excess among those and returns `more`. If the steps stop halfway,
 * only sessions that had to be evicted anyway are gone, and a retry evicts the rest. For
 * `evict-all`, the first eviction is noted in the idempotency record, so that the retry still
 * evicts all.
 *
 * @param progress the progress of the previous step, or undefined for the first step.
 */
export function createSession(
  partition: MemoryPartition,
  command: CreateCommand,
  progress: CreateProgress = NO_PROGRESS,
): Step {
  const nowMs = partition.now();
  const known = partition.requests.find(command.request, nowMs);
  if (known !== undefined && known.kind !== "evict-all") {
    return known.kind === "create" ? replayCreation(partition, known, nowMs) : REQUEST_ID_REUSED;
  }
  if (!isLogHarmless(partition, command)) return { kind: "outdated" };
  const claimed = partition.requests.find(claimOf(command), nowMs);
  if (claimed?.kind === "claim" && isLive(partition, claimed.sessionId, nowMs)) {
    return { kind: "claimed", sessionId: claimed.sessionId };
  }
  const importedAs =
    command.imported && partition.importMappings.read(command.imported.mappingKey, nowMs);
  if (importedAs !== undefined) {
    return { kind: "claimed", sessionId: importedAs };
  }
  if (partition.records.has(command.sessionId)) {
    // Never reuse an id (S-02), because its existing record may hold a revocation that must not be
    // lost.
    throw new StoreUnavailableError(
      `Cannot create session ${command.sessionId}: a session with this id already exists`,
      "no",
    );
  }
  if (findContinued(partition, command)?.continuedAs === BARRED) return { kind: "barred" };
  const replaced = replacedBy(partition, command);
  if (replaced !== undefined && replaced.version !== command.succeeds?.version) {
    return { kind: "version-conflict" };
  }
  const recovered = findRecoverable(partition, command, nowMs);
  if (recovered !== undefined && "kind" in recovered) {
    return recovered;
  }
  const subjectKey =
    command.subject === "" ? undefined : keyDigest(command.tenantId, command.subject);
  const all = progress.all ?? (known === undefined ? undefined : []);
  return enforceLimit({
    ...{ partition, command, progress: { ...progress, all } },
    ...{ subjectKey, recovered, nowMs },
  });
}

function replacedBy(
  { records }: MemoryPartition,
  { succeeds }: CreateCommand,
): MemoryRecord | undefined {
  return succeeds && records.get(succeeds.sessionId);
}

function isLogHarmless(
  { log }: MemoryPartition,
  { checkedThrough, subject }: CreateCommand,
): boolean {
  if (checkedThrough === undefined) return true;
  const { head, verdict, events } = log.pull(checkedThrough, UNCHECKED_EVENTS_MAX + 1);
  return (
    verdict === "continue" &&
    head.generation === checkedThrough.generation &&
    events.length <= UNCHECKED_EVENTS_MAX &&
    events.every(
      ({ target }) =>
        target.kind === "session" || (target.kind === "subject" && target.subject !== subject),
    )
  );
}

/**
 * Evicts sessions as the limits require, and adds the new session once the remaining evictions fit
 * into one step.
 */
function enforceLimit(creation: Creation): Step {
  const { partition, command, progress } = creation;
  // During `evict-all`, a limit of 1 leaves room only for the new session.
  const max = progress.all === undefined ? command.policy.maxSessionsPerSubject : 1;
  const limit = { max, action: command.policy.limitAction };
  const device = deviceLimitOf(creation);
  const scan = scanSessions(creation, { max, device });
  if (!scan.hasCapacity && scan.dead.length > STEP_MAX) {
    removeDead(partition, scan);
    return { kind: "more", evicted: 0, progress };
  }
  const decision = applyBothLimits(scan, { subject: limit, device });
  if (decision.kind === "device-full") {
    return reject(creation, decision);
  }
  if (decision.kind === "deny") {
    return reject(creation, {
      kind: "limit-reached",
      liveSessions: scan.live.length + scan.unscannedCount,
    });
  }
  // A wide scan can find more sessions above the limit than one step may evict.
  const surplus = findSurplus(scan.live, limit).slice(0, STEP_MAX);
  if (!scan.isComplete || (scan.isWide && surplus.length > 0)) {
    evict(creation, surplus);
    removeDead(partition, scan);
    return requestNextStep(creation, surplus, progress.all);
  }
  // A new or lowered device limit may require more evictions than one step allows.
  const onDevice = findSurplus(scan.onDevice, device).slice(0, STEP_MAX);
  if (onDevice.length > 0) {
    evict(creation, onDevice);
    return requestNextStep(creation, onDevice, undefined);
  }
  const expired = scan.dead.filter(({ until }) => until === "gone").slice(0, STEP_MAX);
  const endingCount =
    decision.evict.length + expired.length + (creation.recovered === undefined ? 0 : 1);
  if (isTenantFull(partition, command, endingCount)) {
    // Sessions covered by a cutoff count until they are swept, so run some sweep steps before
    // rejecting.
    if (partition.pendingSweep === undefined || progress.swept >= SWEEP_STEPS_MAX) {
      return reject(creation, { kind: "tenant-full" });
    }
    sweepSessions(partition, 0);
    const swept = progress.swept + 1;
    return { kind: "more", evicted: 0, progress: { ...progress, swept } };
  }
  // Earlier steps evicted any excess over the limit, so only `evict-all` can leave this many
  // evictions.
  if (decision.evict.length > STEP_MAX + 1) {
    const first = decision.evict.slice(0, STEP_MAX);
    evict(creation, first);
    partition.requests.save(command.request, { kind: "evict-all" }, creation.nowMs);
    return requestNextStep(creation, first, []);
  }
  evict(creation, decision.evict);
  const record = add(creation);
  removeDead(partition, scan);
  const replaced = replacedBy(partition, command);
  if (replaced !== undefined) partition.unindex(replaced);
  if (creation.recovered !== undefined) {
    transfer(partition, creation.recovered, record);
  }
  return saveResult(creation, record, [...(progress.all ?? []), ...decision.evict]);
}

function reject({ partition, command, nowMs }: Creation, refusal: Step): Step {
  partition.statistics.countRejection(keyDigest(command.tenantId), nowMs);
  return refusal;
}

/**
 * Returns the device limit. There is none if the session has no device id, or during `evict-all`.
 */
function deviceLimitOf({ command, progress }: Creation): SessionLimit {
  const { maxSessionsPerDevice, deviceLimitAction } = command.policy;
  const isLimited = command.device.id !== "" && progress.all === undefined;
  return { max: isLimited ? maxSessionsPerDevice : 0, action: deviceLimitAction };
}

/** Returns the result that requests another step after some evictions. */
function requestNextStep(
  { progress }: Creation,
  evicted: readonly string[],
  all: readonly string[] | undefined,
): Step {
  return {
    kind: "more",
    evicted: evicted.length,
    progress: {
      ...progress,
      evicted: progress.evicted + evicted.length,
      all: all && [...all, ...evicted],
    },
  };
}

/** Adds the new session. For a recovery, it also revokes the old one. */
function add(creation: Creation): MemoryRecord {
  const { partition, command, recovered, nowMs } = creation;
  const { audit, eventId } = command;
  if (command.imported !== undefined) {
    const { mappingKey, keepMs } = command.imported;
    partition.importMappings.write(mappingKey, command.sessionId, nowMs + keepMs);
  }
  if (recovered !== undefined) {
    partition.revoke(recovered, {
      end: { reason: "replaced", atMs: nowMs, initiatingEntity: "system", reasonUser: "" },
      eventId: `${eventId}.0`,
      audit,
    });
  }
  const revision = partition.log.head;
  const created = newRecord(creation, revision);
  const record = recovered === undefined ? created : inherit(created, recovered);
  partition.appendAudit(audit, { eventId, ...ownerOf(record), revision }, nowMs);
  partition.add(record);
  const continued = findContinued(partition, command);
  if (continued !== undefined) continued.continuedAs = record.sessionId;
  return record;
}

/** Stores the idempotency record and the claim, and builds the result. */
function saveResult(creation: Creation, record: MemoryRecord, evicted: readonly string[]): Step {
  const { partition, command, progress, nowMs } = creation;
  const { sessionId, nonce, tokenDigest } = command;
  const revision = partition.log.head;
  const result = { sessionId, nonce, tokenDigest, evicted, revision };
  partition.requests.save(command.request, { kind: "create", ...result }, nowMs);
  partition.requests.save(claimOf(command), { kind: "claim", sessionId }, nowMs);
  const snapshot = partition.snapshot(record, nowMs);
  const surplus = progress.evicted - (progress.all?.length ?? 0);
  return { kind: "created", ...result, surplus, record: snapshot, repeated: false };
}

function claimOf({ claim }: CreateCommand): { key: string; argumentsDigest: string } | undefined {
  return claim === undefined ? undefined : { key: claim, argumentsDigest: "" };
}

/**
 * True if the tenant's share of this partition is full, even without the sessions that this call
 * ends.
 */
function isTenantFull(
  partition: MemoryPartition,
  { tenantId, tenantSessionsMax }: CreateCommand,
  endingCount: number,
): boolean {
  return (
    tenantSessionsMax !== undefined &&
    partition.counts.liveCount(keyDigest(tenantId)) - endingCount >=
      partitionShare(tenantSessionsMax)
  );
}

function isLive(partition: MemoryPartition, sessionId: string, nowMs: number): boolean {
  const record = partition.records.get(sessionId);
  return record !== undefined && partition.statusOf(record, nowMs).kind === "live";
}

function replayCreation(
  partition: MemoryPartition,
  known: Extract<SavedResult, { kind: "create" }>,
  nowMs: number,
): Step {
  const record = partition.records.get(known.sessionId);
  return record !== undefined && partition.isUsable(record, known.tokenDigest, nowMs)
    ? {
        ...known,
        kind: "created",
        surplus: 0,
        record: partition.snapshot(record, nowMs),
        repeated: true,
      }
    : { kind: "superseded", sessionId: known.sessionId };
}

function evict(
  { partition, command, progress, nowMs }: Creation,
  sessionIds: readonly string[],
): void {
  for (const [index, sessionId] of sessionIds.entries()) {
    const record = partition.records.get(sessionId);
    if (record !== undefined) {
      partition.revoke(record, {
        end: {
          reason: "limit-exceeded",
          atMs: nowMs,
          initiatingEntity: "policy",
          reasonUser: "",
        },
        eventId: `${command.eventId}.${progress.evicted + index + 1}`,
        audit: command.audit,
      });
    }
  }
}

function newRecord(
  { partition, command, subjectKey, nowMs }: Creation,
  revision: Revision,
): MemoryRecord {
  const { sessionId, tenantId, subject, clientId, device, policy } = command;
  return {
    sessionId,
    number: partition.nextNumber(),
    tenantId,
    subject,
    clientId,
    subjectKey,
    tenantKey: keyDigest(tenantId),
    clientKey: keyDigest(tenantId, clientId),
    device,
    policy,
    policyName: command.policyName ?? "",
    labelDigest: command.labelDigest,
    idleTimeoutMs: policy.idleTimeoutMs,
    maxIdleTimeoutMs: command.maxIdleTimeoutMs,
    touchIntervalMs: policy.touchIntervalMs,
    createdAtMs: nowMs,
    indexedFrom: 0,
    absoluteDeadlineMs: Math.min(
      nowMs + policy.absoluteTimeoutMs,
      command.succeeds?.deadlineMs ?? Infinity,
    ),
    data: unpooled(command.data),
    privateData: command.privateData && unpooled(command.privateData),
    history: [],
    authentication: toStoredAuthentication(command.authentication, nowMs),
    lastSeenAtMs: nowMs - (command.imported?.unusedMs ?? 0),
    updatedAtMs: nowMs,
    version: 1,
    recordedUses: 0,
    issued: revision,
    issuedFirst: revision,
    tokens: { current: command.tokenDigest, previous: undefined, retired: [] },
    tokenFamily: revision,
    recoveryDigest: command.recoveryDigest,
    chainId: undefined,
    latestRecoveredId: undefined,
    continuedAs: undefined,
    lastRotation: undefined,
    ended: undefined,
  };
}
