import { type SessionLimit, STEP_MAX } from "../../session/rules/session-limit.ts";
import type { CreateCommand } from "../commands/create-session.ts";
import type { MemoryPartition } from "./partition/memory-partition.ts";
import { isRecoverable, type MemoryRecord, type RecordedEnd } from "./partition/memory-record.ts";
import { WAITING_FROM } from "./partition/session-index.ts";

/**
 * The maximum number of sessions to scan if the subject is below its session limit and no
 * per-device limit applies.
 */
const SCAN_MAX = 60;

/** The session creation for which the subject's existing sessions are scanned. */
interface Creation {
  readonly partition: MemoryPartition;
  readonly command: Pick<CreateCommand, "device">;
  readonly subjectKey: string | undefined;
  readonly nowMs: number;
}

/**
 * An ended session that the scan found. `until` is "recovered" if it can still be recovered, and
 * "gone" otherwise.
 */
interface EndedSession {
  readonly record: MemoryRecord;
  readonly ended: RecordedEnd;
  readonly until: "gone" | "recovered";
}

/** The result of scanning a subject's oldest sessions. */
interface LimitScan {
  /** The live sessions that the scan found, oldest first. */
  readonly live: readonly MemoryRecord[];
  /**
   * The live sessions on the new session's device. Empty unless a per-device limit applies and
   * `isComplete` is true.
   */
  readonly onDevice: readonly MemoryRecord[];
  readonly dead: readonly EndedSession[];
  /**
   * The number of ids in the subject's index that are not marked as recovered or waiting for
   * recovery.
   */
  readonly indexedCount: number;
  /**
   * True if the new session is within the subject's limit even if every counted session is live.
   */
  readonly hasCapacity: boolean;
  /**
   * True if no unscanned session can need eviction, because `hasCapacity` is true or the scan
   * covered every counted session.
   */
  readonly isComplete: boolean;
}

/**
 * Scans a subject's oldest sessions, to enforce the session limits on a creation. The number
 * scanned is bounded by `max + STEP_MAX` or by `SCAN_MAX`.
 */
export function scanOldest(
  { partition, command, subjectKey, nowMs }: Creation,
  { max, device }: { readonly max: number; readonly device: SessionLimit },
): LimitScan {
  const index = max === 0 ? undefined : partition.indexOf(subjectKey);
  const indexedCount = index?.unmarkedCount ?? 0;
  const hasCapacity = max === 0 || indexedCount < max;
  const hasDeviceLimit = device.max > 0;
  const oldest =
    index?.oldestUnmarked(hasCapacity && !hasDeviceLimit ? SCAN_MAX : max + STEP_MAX) ?? [];
  const live: MemoryRecord[] = [];
  const dead: EndedSession[] = [];
  for (const { sessionId } of oldest) {
    const record = partition.records.get(sessionId);
    const verdict = record && partition.statusOf(record, nowMs);
    if (record !== undefined && verdict?.kind === "live") {
      live.push(record);
    } else if (record !== undefined && verdict?.kind === "dead") {
      const until = isRecoverable(record, verdict, nowMs) ? "recovered" : "gone";
      dead.push({ record, ended: verdict, until });
    }
  }
  const isComplete = hasCapacity || indexedCount === oldest.length;
  const onDevice =
    hasDeviceLimit && isComplete
      ? live.filter((record) => record.device.id === command.device.id)
      : [];
  return { live, onDevice, dead, indexedCount, hasCapacity, isComplete };
}

/**
 * Records the end of the ended sessions that a scan found, or marks them as waiting for recovery,
 * so that later creations do not scan them again. Handles at most `STEP_MAX` of each kind.
 */
export function removeDead(partition: MemoryPartition, { dead }: LimitScan): void {
  for (const until of ["gone", "recovered"] as const) {
    for (const each of dead.filter((one) => one.until === until).slice(0, STEP_MAX)) {
      if (until === "gone") {
        partition.markEnded(each.record, each.ended);
      } else {
        partition.reindex(each.record, WAITING_FROM);
      }
    }
  }
}
