import { type SessionLimit, STEP_MAX } from "../../session/rules/session-limit.js";
import type { CreateCommand } from "../commands/create-session.js";
import type { MemoryPartition } from "./partition/memory-partition.js";
import { isRecoverable, type MemoryRecord, type RecordedEnd } from "./partition/memory-record.js";
import { WAITING_FROM } from "./partition/subject-index.js";

/** The most sessions that are looked at where one more fits whatever lives. */
const SCAN_MAX = 60;

/** The creation that the sessions are looked at for. */
interface Creation {
  readonly partition: MemoryPartition;
  readonly command: Pick<CreateCommand, "device">;
  readonly subjectKey: string | undefined;
  readonly nowMs: number;
}

/** A session that no longer lives, and whether it goes for good or can be recovered. */
interface Dead {
  readonly record: MemoryRecord;
  readonly ended: RecordedEnd;
  readonly until: "gone" | "recovered";
}

/** The oldest of a subject's sessions. */
interface Survey {
  /** Oldest first. */
  readonly live: readonly MemoryRecord[];
  /** The live ones on the new session's device, where that has a limit and none are behind. */
  readonly onDevice: readonly MemoryRecord[];
  readonly dead: readonly Dead[];
  /** The ids in the index that are not known to wait for a recovery. */
  readonly counted: number;
  /** True if one more fits whatever lives: some were looked at only to clear away the dead. */
  readonly hasRoom: boolean;
  /** True if none has to go but these. */
  readonly isWhole: boolean;
}

/** Looks at as many of a subject's oldest sessions as may live, and a few more. */
export function surveyOldest(
  { partition, command, subjectKey, nowMs }: Creation,
  { max, device }: { readonly max: number; readonly device: SessionLimit },
): Survey {
  const index = max === 0 ? undefined : partition.indexOf(subjectKey);
  const counted = index?.walkable ?? 0;
  const hasRoom = max === 0 || counted < max;
  const isSearched = device.max > 0;
  const oldest = index?.oldestWalkable(hasRoom && !isSearched ? SCAN_MAX : max + STEP_MAX) ?? [];
  const live: MemoryRecord[] = [];
  const dead: Dead[] = [];
  for (const { sessionId } of oldest) {
    const record = partition.records.get(sessionId);
    const verdict = record && partition.judge(record, nowMs);
    if (record !== undefined && verdict?.kind === "live") {
      live.push(record);
    } else if (record !== undefined && verdict?.kind === "dead") {
      const until = isRecoverable(record, verdict, nowMs) ? "recovered" : "gone";
      dead.push({ record, ended: verdict, until });
    }
  }
  const isWhole = hasRoom || counted === oldest.length;
  const onDevice =
    isSearched && isWhole ? live.filter(({ device: its }) => its.id === command.device.id) : [];
  return { live, onDevice, dead, counted, hasRoom, isWhole };
}

/** Clears away what does not live, so that no later creation meets it. */
export function removeDead(partition: MemoryPartition, { dead }: Survey): void {
  for (const until of ["gone", "recovered"] as const) {
    for (const each of dead.filter((one) => one.until === until).slice(0, STEP_MAX)) {
      if (until === "gone") {
        partition.settle(each.record, each.ended);
      } else {
        partition.reindex(each.record, WAITING_FROM);
      }
    }
  }
}
