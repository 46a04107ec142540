import { keyDigest } from "../../session/partition.js";
import type { FindQuery, FindStep, SessionFilter } from "../commands/find-sessions.js";
import type { SessionRecord } from "../commands/session-record.js";
import { STEP_SESSIONS } from "../in-steps.js";
import type { MemoryPartition } from "./partition/memory-partition.js";
import type { MemoryRecord } from "./partition/memory-record.js";

/** The maximum number of sessions that one step skips because of their tenant or state. */
const PASSED_MAX = 500;

/**
 * Runs one step of a search through a partition's sessions, in order of creation. The cursor
 * (`after` and `next`) holds the generation and the number of the last session that was scanned.
 */
export function findSessions(
  partition: MemoryPartition,
  { filter, after, most }: FindQuery,
): FindStep {
  const nowMs = partition.now();
  const { generation } = partition.log.head;
  const [placeIn, place = 0] = (after ?? "").split("-").map(Number);
  let last = placeIn === generation ? place : 0;
  let [passed, read, matched] = [0, 0, 0];
  let next: string | undefined;
  const records: SessionRecord[] = [];
  for (const record of partition.records.values()) {
    if (record.number <= last) continue;
    if (read === STEP_SESSIONS || passed === PASSED_MAX || matched === most) {
      next = `${generation}-${last}`;
      break;
    }
    last = record.number;
    if (!isCandidate(record, filter)) {
      passed += 1;
      continue;
    }
    read += 1;
    const shown = partition.show(record, nowMs);
    if (!isMatch(shown, filter)) continue;
    matched += 1;
    if (most !== undefined) records.push(shown);
  }
  const { tenantId } = filter;
  const ofTenant = tenantId === undefined ? 0 : partition.counts.liveOf(keyDigest(tenantId));
  return { records, read, matched, ofTenant, next };
}

function isCandidate(record: MemoryRecord, { tenantId, state }: SessionFilter): boolean {
  const isOfTenant = tenantId === undefined || tenantId === record.tenantId;
  return isOfTenant && (state !== "active" || record.ended === undefined);
}

function isMatch(shown: SessionRecord, { state, createdBeforeMs, factsWith }: SessionFilter) {
  return (
    (state === undefined || state === shown.state) &&
    (createdBeforeMs === undefined || shown.createdAtMs < createdBeforeMs) &&
    factsWith.every((bytes) => shown.facts.includes(bytes))
  );
}
