import { keyDigest, subjectPartition } from "../../session/partition.js";
import { REQUEST_ID_REUSED } from "../commands/request.js";
import type {
  DeviceProgress,
  RevokeDeviceCommand,
  RevokeDeviceResult,
} from "../commands/revoke-device.js";
import { encodeCause, encodeRequest, mutate, unexpected } from "./connection/mutation.js";
import type { RedisLink } from "./connection/redis-link.js";
import { decodeRevision, encodeRevision, type ReplyList } from "./scripts/reply.js";

/** Revokes one batch of a subject's sessions on one device. */
export async function revokeDevice(
  link: RedisLink,
  command: RevokeDeviceCommand,
): Promise<RevokeDeviceResult> {
  const { tenantId, subject } = command;
  const partition = subjectPartition(tenantId, subject);
  const reply = await mutate(link, {
    script: "revoke_device",
    attempt: "revoke a device's sessions",
    partition,
    keys: [link.keys.index(partition, keyDigest(tenantId, subject))],
    command: {
      ...encodeRequest(command.request),
      ...link.auditArgument(command.audit, command.cause.reasonAdmin),
      event: command.eventId,
      tenant_id: tenantId,
      subject_id: subject,
      device: command.deviceId,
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
      throw unexpected("revoke_device", status);
  }
}

function encodeProgress(progress: DeviceProgress): object {
  return {
    head: encodeRevision(progress.notedHead),
    at: progress.notedAtMs,
    after_id: progress.after?.sessionId ?? "",
    after_at: progress.after?.createdAtMs,
    count: progress.revokedCount,
    revision: encodeRevision(progress.revision),
  };
}

function decodeProgress(partition: number, reply: ReplyList): DeviceProgress {
  const afterId = reply.text(4);
  return {
    notedHead: decodeRevision(partition, reply.text(2)),
    notedAtMs: reply.number(3),
    after: afterId === "" ? undefined : { sessionId: afterId, createdAtMs: reply.number(5) },
    revokedCount: reply.number(6),
    revision: decodeRevision(partition, reply.text(7)),
  };
}
