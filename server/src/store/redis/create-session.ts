import { keyDigest, partitionOf, partitionShare } from "../../session/partition.js";
import type { BindingMode, SessionPolicy } from "../../session/policy.js";
import type { CreateCommand, CreateResult, CreateStep } from "../commands/create-session.js";
import { REQUEST_ID_REUSED } from "../commands/request.js";
import { createInSteps } from "../create-in-steps.js";
import { StoreUnavailableError } from "../store-error.js";
import {
  encodeChecked,
  encodePrecondition,
  encodeRequest,
  mutateSession,
  unexpected,
} from "./link/mutation.js";
import type { RedisLink } from "./link/redis-link.js";
import { decodeEnd, decodeRecord, parseOutcome } from "./reply/decode-session.js";
import { decodeRevision, type ReplyList } from "./reply/reply.js";

/** Creates a session. */
export async function createSession(
  link: RedisLink,
  command: CreateCommand,
  isAwaited?: () => boolean,
): Promise<CreateResult> {
  const encoded = Object.assign(encodeCreate(command), link.auditArgument(command.audit), {
    audit_max: link.auditLength,
  });
  return await createInSteps<unknown>(async (progress) => {
    const reply = await mutateSession(link, command.sessionId, {
      script: "create_session",
      attempt: "create a session",
      command: progress === undefined ? encoded : { ...encoded, progress },
      facts: command.facts,
    });
    return decodeStep(reply, command);
  }, isAwaited);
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
      throw unexpected("create_session", status);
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

function encodeCreate(command: CreateCommand): object {
  const { tenantId, subject, clientId, policy, device, tenantSessionsMax, recovers } = command;
  const encoded = {
    claim: command.claim,
    imported: command.imported && {
      ticket: command.imported.ticket,
      keep: command.imported.keepMs,
      unused: command.imported.unusedMs,
    },
    recovers: recovers && {
      session: recovers.sessionId,
      ...encodePrecondition({
        tenantIds: [tenantId],
        subject,
        recoveryDigest: recovers.recoveryDigest,
      }),
    },
    event: command.eventId,
    token: command.tokenDigest,
    nonce: command.nonce,
    recovery: command.recoveryDigest,
    tenant: keyDigest(tenantId),
    client: keyDigest(tenantId, clientId),
    subject: subject === "" ? "" : keyDigest(tenantId, subject),
    tenant_id: tenantId,
    subject_id: subject,
    share: tenantSessionsMax === undefined ? undefined : partitionShare(tenantSessionsMax),
    idle: policy.idleTimeoutMs,
    absolute: policy.absoluteTimeoutMs,
    touch: policy.touchIntervalMs,
    grace: policy.rotationGraceMs,
    window: policy.recoveryWindowMs,
    retention: policy.retentionMs,
    max: policy.maxSessionsPerSubject,
    action: policy.limitAction,
    device_max: policy.maxSessionsPerDevice,
    device_action: policy.deviceLimitAction,
  };
  // Use Object.assign, because V8 adds the properties after a spread through a slow path.
  return Object.assign(
    encoded,
    encodeRequest(command.request),
    encodeChecked(command.checked),
    encodeBinding(policy, device),
  );
}

const MODE_LETTERS: Readonly<Record<BindingMode, string>> = { off: "o", warn: "w", enforce: "e" };

/**
 * Encodes the device fields that the binding policy compares. The device id is always included,
 * because revocation by device needs it.
 */
function encodeBinding({ binding }: SessionPolicy, device: CreateCommand["device"]): object {
  const modes = [binding.ipAddress, binding.userAgent, binding.deviceId];
  const isBound = modes.some((mode) => mode !== "off");
  return {
    device: device.id,
    ...(isBound ? { bind: modes.map((mode) => MODE_LETTERS[mode]).join("") } : {}),
    ...(binding.ipAddress === "off"
      ? {}
      : { ip: device.ipAddress, ip_v4: binding.ipPrefixV4, ip_v6: binding.ipPrefixV6 }),
    ...(binding.userAgent === "off" ? {} : { agent: device.userAgent }),
  };
}
