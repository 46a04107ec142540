import { EXEMPT_MAX, type SessionLimit, STEP_MAX } from "../../session/rules/session-limit.ts";
import type { CreateCommand } from "../commands/create-session.ts";
import type { ListCursor } from "../commands/read-sessions.ts";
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
  readonly command: Pick<CreateCommand, "device" | "exemptPolicies">;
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

/** The result of scanning a subject's sessions. */
interface LimitScan {
  /** The live sessions that the scan found and that are not exempt, oldest first. */
  readonly live: readonly MemoryRecord[];
  /**
   * The live sessions on the new session's device, including exempt ones. Empty unless a per-device
   * limit applies and `isComplete` is true.
   */
  readonly onDevice: readonly MemoryRecord[];
  readonly dead: readonly EndedSession[];
  /** The number of counted sessions behind the scanned ones. They may be live. */
  readonly unscannedCount: number;
  /**
   * True if the new session is within the subject's limit even if every counted session is live.
   */
  readonly hasCapacity: boolean;
  /**
   * True if no unscanned session can need eviction, because `hasCapacity` is true or the scan
   * covered every counted session.
   */
  readonly isComplete: boolean;
  /** True if the scan covered the newest sessions, and ignores any older ones. */
  readonly isWide: boolean;
}

/**
 * Scans a subject's oldest sessions, to enforce the session limits on a creation. The number
 * scanned is bounded by `max + STEP_MAX` or by `SCAN_MAX`.
 *
 * Exempt sessions never leave to make room, so they can hide the counted sessions behind them. The
 * scan then becomes wide: it covers the newest sessions, with room for `EXEMPT_MAX` exempt ones.
 */
export function scanSessions(
  creation: Creation,
  { max, device }: { readonly max: number; readonly device: SessionLimit },
): LimitScan {
  const { partition, command, subjectKey } = creation;
  const index = max === 0 ? undefined : partition.indexOf(subjectKey);
  const indexedCount = index?.unmarkedCount ?? 0;
  const hasCapacity = max === 0 || indexedCount < max;
  const hasDeviceLimit = device.max > 0;
  let entries =
    index?.oldestUnmarked(hasCapacity && !hasDeviceLimit ? SCAN_MAX : max + STEP_MAX) ?? [];
  let found = classify(creation, entries);
  const coversAll = hasCapacity || indexedCount === entries.length;
  const isWide = !coversAll && found.limited.length < found.live.length;
  if (isWide) {
    entries = index?.newestUnmarked(max + STEP_MAX + EXEMPT_MAX) ?? [];
    found = classify(creation, entries);
  }
  const { live, limited, dead } = found;
  const isComplete = coversAll || isWide;
  const onDevice =
    hasDeviceLimit && isComplete
      ? live.filter((record) => record.device.id === command.device.id)
      : [];
  const unscannedCount = isWide ? 0 : indexedCount - entries.length;
  return { live: limited, onDevice, dead, unscannedCount, hasCapacity, isComplete, isWide };
}

/** Sorts sessions into live and ended ones. `limited` has the live ones that are not exempt. */
function classify(
  { partition, command, nowMs }: Creation,
  entries: readonly ListCursor[],
): Record<"live" | "limited", MemoryRecord[]> & { dead: EndedSession[] } {
  const live: MemoryRecord[] = [];
  const dead: EndedSession[] = [];
  for (const { sessionId } of entries) {
    const record = partition.records.get(sessionId);
    const verdict = record && partition.statusOf(record, nowMs);
    if (record !== undefined && verdict?.kind === "live") {
      live.push(record);
    } else if (record !== undefined && verdict?.kind === "dead") {
      const until = isRecoverable(record, verdict, nowMs) ? "recovered" : "gone";
      dead.push({ record, ended: verdict, until });
    }
  }
  const { exemptPolicies = [] } = command;
  const limited = live.filter(({ policyName }) => !exemptPolicies.includes(policyName));
  return { live, limited, dead };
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
