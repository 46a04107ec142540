import { keyDigest, partitionOf, partitionShare } from "../../session/partition.ts";
import type { BindingMode } from "../../session/policy.ts";
import type { AuditLimits } from "../audit-trail.ts";
import { REQUEST_ID_REUSED } from "../commands/common.ts";
import type { CreateCommand, CreateResult, CreateStep } from "../commands/create-session.ts";
import type { SessionStore } from "../session-store.ts";
import { createInSteps } from "../steps.ts";
import { StoreUnavailableError } from "../store-error.ts";
import { type Attach, batchMutations } from "./connection/batched-mutation.ts";
import { encodePrecondition, unexpectedStatus } from "./connection/mutation.ts";
import type { ScriptRunner } from "./connection/script-runner.ts";
import type { LossRepair } from "./failover/loss-repair.ts";
import type { HeldRecords } from "./held-records.ts";
import { decodeEnd, decodeRecord, parseOutcome } from "./scripts/decode-session.ts";
import { tenantDigest } from "./scripts/keys.ts";
import { decodeRevision, encodeRevision, type ReplyList } from "./scripts/reply.ts";

/** One step of a creation. After the first, it has the progress of the step before. */
type StepCommand = CreateCommand & { readonly progress?: unknown };

/** Returns the store's `create` function, which batches the calls of one event loop turn. */
export function createBatchingCreator(
  runner: ScriptRunner,
  held: HeldRecords,
  repair: Pick<LossRepair, "recordGrant">,
): SessionStore["create"] {
  const runStep = batchMutations<StepCommand, CreateStep<unknown>>(runner, {
    script: "create_session",
    attempt: "create a session",
    encode: (command, attach) => encodeCreate(command, runner, attach),
    decode: (reply, command) => {
      const step = decodeStep(reply, command);
      if (step.kind !== "created") return step;
      held.hold(step.record, step.revision.generation);
      repair.recordGrant(command.policy.absoluteTimeoutMs + command.policy.recoveryWindowMs);
      return step;
    },
  });
  return (command, isAwaited) =>
    createInSteps<unknown>(
      (progress) => runStep(progress === undefined ? command : { ...command, progress }),
      isAwaited,
    );
}

function decodeStep(reply: ReplyList, { sessionId }: CreateCommand): CreateStep<unknown> {
  const status = reply.text(0);
  switch (status) {
    case "CREATED":
      return toCreated(reply);
    case "MORE":
      return { kind: "more", evicted: reply.number(1), progress: JSON.parse(reply.text(2)) };
    case "LIMIT":
      return { kind: "limit-reached", liveSessions: reply.number(1) };
    case "DEVICE_FULL":
      return { kind: "device-full", liveSessions: reply.number(1) };
    case "TENANT_FULL":
      return { kind: "tenant-full" };
    case "OUTDATED":
      return { kind: "outdated" };
    case "CONFLICT":
      return { kind: "version-conflict" };
    case "BARRED":
      return { kind: "barred" };
    case "SUPERSEDED":
      return { kind: "superseded", sessionId: reply.text(1) };
    case "CLAIMED":
      return { kind: "claimed", sessionId: reply.text(1) };
    case "REFUSED": {
      const revision = reply.text(3);
      return {
        kind: "unrecoverable",
        outcome: parseOutcome(reply.text(1)),
        end: decodeEnd(reply.bytes(2)),
        revision: revision === "" ? undefined : decodeRevision(partitionOf(sessionId), revision),
      };
    }
    case "REUSED":
      return REQUEST_ID_REUSED;
    case "TAKEN":
      throw new StoreUnavailableError(
        `Cannot create session ${sessionId}: a session with this id already exists`,
        "no",
      );
    default:
      throw unexpectedStatus("create_session", status);
  }
}

function toCreated(reply: ReplyList): CreateResult {
  const sessionId = reply.text(1);
  const evicted = reply.text(4);
  return {
    kind: "created",
    sessionId,
    nonce: reply.text(2),
    tokenDigest: reply.text(3),
    evicted: evicted === "" ? [] : evicted.split(" "),
    surplus: reply.number(7),
    revision: decodeRevision(partitionOf(sessionId), reply.text(5)),
    record: decodeRecord(sessionId, reply.bytes(6)),
    repeated: reply.text(8) === "repeated",
  };
}

/** Encodes one step of a creation as the array that `create_session.lua` reads by position. */
export function encodeCreate(
  command: StepCommand,
  { auditLength, auditRetentionMs }: AuditLimits,
  attach: Attach,
): unknown[] {
  const { tenantId, subject, policy, request, audit } = command;
  return [
    partitionOf(command.sessionId),
    request?.key ?? false,
    request?.argumentsDigest ?? false,
    command.eventId,
    command.tokenDigest,
    command.nonce,
    tenantDigest(tenantId),
    keyDigest(tenantId, command.clientId),
    subject === "" ? "" : keyDigest(tenantId, subject),
    tenantId,
    subject,
    policy.idleTimeoutMs,
    policy.absoluteTimeoutMs,
    policy.recoveryWindowMs,
    policy.retentionMs,
    command.authentication.authenticationAgeMs ?? false,
    policy.maxSessionsPerSubject,
    policy.limitAction,
    auditLength,
    attach(command.data),
    attach(command.privateData) ?? false,
    audit?.method ?? false,
    audit?.caller ?? false,
    audit?.origin ?? false,
    encodeOptionalValues(command, auditRetentionMs),
    ...encodeFields(command),
  ];
}

/** Encodes the values that most creations do not have. */
function encodeOptionalValues(command: StepCommand, auditRetentionMs: number): object {
  const { tenantId, subject, policy, tenantSessionsMax, imported, recovers } = command;
  return {
    audit_retention: subject === "" ? auditRetentionMs : undefined,
    progress: command.progress,
    label: command.labelDigest,
    claim: command.claim,
    succeeds: command.succeeds,
    continues: command.continues,
    checked: command.checkedThrough && encodeRevision(command.checkedThrough),
    imported: imported && {
      ticket: imported.mappingKey,
      keep: imported.keepMs,
      unused: imported.unusedMs,
    },
    recovers: recovers && {
      session: recovers.sessionId,
      version: recovers.version,
      ...encodePrecondition({
        tenantIds: [tenantId],
        subject,
        recoveryDigest: recovers.recoveryDigest,
      }),
    },
    exempt: command.exemptPolicies,
    share: tenantSessionsMax === undefined ? undefined : partitionShare(tenantSessionsMax),
    ...(policy.maxSessionsPerDevice > 0 && {
      device: command.device.id,
      device_max: policy.maxSessionsPerDevice,
      device_action: policy.deviceLimitAction,
    }),
  };
}

/**
 * Lists the names and values of the record's fields that the script only copies. They are strings,
 * because formatting numbers in Lua is slow. An optional field is omitted if it is empty or 0.
 */
function encodeFields(command: CreateCommand): string[] {
  const { policy, authentication, device } = command;
  const { binding } = policy;
  const fields = ["idle", String(policy.idleTimeoutMs), "touch", String(policy.touchIntervalMs)];
  fields.push("grace", String(policy.rotationGraceMs), "retention", String(policy.retentionMs));
  function add(name: string, value: string | number | undefined): void {
    if (value !== undefined && value !== 0 && value !== "") fields.push(name, String(value));
  }
  add("subject_id", command.subject);
  // A session that continues another is never evicted as unused.
  if (command.subject === "" && (command.imported ?? command.succeeds) !== undefined)
    add("used", 1);
  add("idle_max", command.maxIdleTimeoutMs);
  add("window", policy.recoveryWindowMs);
  add("recovery", command.recoveryDigest);
  add("aal", authentication.aal);
  add("amr", JSON.stringify(authentication.amr));
  // Revocation by device needs the id. Only the binding policy needs the other device fields.
  add("device", device.id);
  const modes = [binding.ipAddress, binding.userAgent, binding.deviceId];
  if (modes.some((mode) => mode !== "off"))
    add("bind", modes.map((mode) => MODE_LETTERS[mode]).join(""));
  if (binding.ipAddress !== "off") {
    add("ip", device.ipAddress);
    add("ip_v4", binding.ipPrefixV4);
    add("ip_v6", binding.ipPrefixV6);
  }
  if (binding.userAgent !== "off") add("agent", device.userAgent);
  return fields;
}

const MODE_LETTERS: Readonly<Record<BindingMode, string>> = { off: "o", warn: "w", enforce: "e" };
