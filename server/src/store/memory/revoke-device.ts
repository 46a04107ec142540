import { keyDigest } from "../../session/partition.js";
import { compareRevisions, type Revision } from "../../session/revision.js";
import { REQUEST_ID_REUSED } from "../commands/request.js";
import type {
  DeviceProgress,
  RevokeDeviceCommand,
  RevokeDeviceResult,
} from "../commands/revoke-device.js";
import type { MemoryPartition } from "./partition/memory-partition.js";
import type { MemoryRecord } from "./partition/memory-record.js";
import { findLatestRecovered, isRevoked } from "./partition/recovery.js";

/** The maximum number of the subject's sessions that one batch checks for the device. */
const DEVICE_SCAN_MAX = 100;

/** The maximum number of sessions that one batch revokes, which keeps each step short. */
const DEVICE_END_MAX = 10;

/**
 * Revokes one batch of a subject's sessions on one device. Only sessions that existed at the first
 * batch are affected, so a login during the revocation stays valid. If such a session is recovered
 * in the meantime, its latest recovered session is revoked.
 *
 * The last batch makes caches revalidate the subject's sessions, because they may still hold one
 * that expired here after a forward clock jump.
 */
export function revokeDevice(
  partition: MemoryPartition,
  command: RevokeDeviceCommand,
): RevokeDeviceResult {
  const nowMs = partition.now();
  const { leaseMaxMs } = partition;
  const known = partition.requests.recall(command.request, nowMs);
  if (known !== undefined && known.kind !== "device") {
    return REQUEST_ID_REUSED;
  }
  if (known?.finished === true) {
    return { kind: "progress", finished: true, progress: known.progress, leaseMaxMs };
  }
  const from = known?.progress ?? command.progress ?? begin(partition, nowMs);
  const index = partition.indexOf(keyDigest(command.tenantId, command.subject));
  // Read one extra entry to find out whether this is the last batch.
  const found = index?.after(from.after, DEVICE_SCAN_MAX + 1) ?? [];
  let { after, revision, revokedCount } = from;
  let looked = 0;
  let ofDevice = 0;
  for (const entry of found.slice(0, DEVICE_SCAN_MAX)) {
    if (ofDevice === DEVICE_END_MAX) break;
    const record = partition.records.get(entry.sessionId);
    if (record?.device.id === command.deviceId) {
      ofDevice += 1;
      const latest = findLatestRecovered(partition, record);
      if (isOlder(record, from) && !isRevoked(partition, latest, nowMs)) {
        revokedCount += 1;
        revision = revokeOne(partition, latest, { command, nowMs, number: revokedCount });
      }
    }
    after = entry;
    looked += 1;
  }
  const finished = looked === found.length;
  const notifiesCaches = finished && !(revokedCount === 0 && command.ifAny === true);
  if (notifiesCaches) revision = appendChangedSubject(partition, command, nowMs);
  const progress = { ...from, after, revision, revokedCount };
  if (notifiesCaches || !finished) {
    partition.requests.remember(command.request, { kind: "device", progress, finished }, nowMs);
  }
  return { kind: "progress", finished, progress, leaseMaxMs };
}

function appendChangedSubject(
  partition: MemoryPartition,
  { tenantId, subject, eventId }: RevokeDeviceCommand,
  nowMs: number,
): Revision {
  return partition.append({
    eventId,
    kind: "changed",
    trigger: undefined,
    target: { kind: "subject", subject, except: [] },
    cutoff: false,
    tenantId,
    reason: "unspecified",
    initiatingEntity: "unspecified",
    atMs: nowMs,
  });
}

function begin(partition: MemoryPartition, nowMs: number): DeviceProgress {
  const { head } = partition.log;
  return {
    notedHead: head,
    notedAtMs: nowMs,
    after: undefined,
    revokedCount: 0,
    revision: head,
  };
}

/**
 * True if the session existed at the first batch. The creation time decides, and the original issue
 * revision breaks a tie within the same millisecond.
 */
function isOlder({ createdAtMs, issuedFirst }: MemoryRecord, from: DeviceProgress): boolean {
  return createdAtMs === from.notedAtMs
    ? compareRevisions(issuedFirst, from.notedHead) <= 0
    : createdAtMs < from.notedAtMs;
}

function revokeOne(
  partition: MemoryPartition,
  record: MemoryRecord,
  {
    command,
    nowMs,
    number,
  }: { readonly command: RevokeDeviceCommand; readonly nowMs: number; readonly number: number },
): DeviceProgress["revision"] {
  const { reason, initiatingEntity, reasonUser } = command.cause;
  return partition.revoke(record, {
    end: { reason, atMs: nowMs, initiatingEntity, reasonUser },
    eventId: `${command.eventId}.${number}`,
    audit: command.audit,
    reasonAdmin: command.cause.reasonAdmin,
  });
}
