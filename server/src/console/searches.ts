import { systemClock } from "../base/clock.ts";
import { POLICY_DURATIONS } from "../configuration/policies.ts";
import { isMalformedRange, RANGE_FORMAT } from "../session/codec/address-search.ts";
import { ConsoleError } from "./failure.ts";
import type { Instances } from "./instances.ts";
import type {
  Api,
  AuditRow,
  EndRow,
  Excerpt,
  ListedRow,
  Page,
  SessionRow,
  User,
} from "./page/api.ts";
import { findSessions, readAudit, readSession } from "./reads.ts";
import { expiryText } from "./rows.ts";

/* The searches of the Users view. Each has a bounded cost, and reports if it stopped early. */

const ROWS_MAX = 20;
const RECENT_READS_MAX = 100;
const LOGIN_ACTION = /^(?:Create|Rotate|Recover|Exchange|Import)Session/;

/** Lists the newest sessions of logged-in users. Only the audit trail has them in order. */
export async function findRecent(
  instances: Instances,
  tenantId: string,
): Promise<Excerpt<ListedRow>> {
  const filter = { tenantId, excludeRoutine: true, excludeDenied: true };
  const trail = await readAudit(instances, filter, { rows: 2000, calls: 4 });
  const logins = trail.rows.filter(
    (entry) => entry.subject !== "" && LOGIN_ACTION.test(entry.action) && !isEnd(entry),
  );
  const rows = new Map<string, ListedRow>();
  for (const { tenant, subject, sessionId, action, atMs = 0 } of logins.slice(
    0,
    RECENT_READS_MAX,
  )) {
    const record = await readSession(instances, sessionId).catch(whyMissing);
    // A login and a token rotation have the same kind of entry, but only a login creates a record.
    const isNew = typeof record === "object" && record.createdAtMs === atMs;
    if (action === "RotateSession" && !isNew) continue;
    rows.set(sessionId, { tenant, subject, sessionId, atMs, record });
    if (rows.size === ROWS_MAX) return { rows: [...rows.values()], isPartial: false };
  }
  return {
    rows: [...rows.values()],
    isPartial: trail.next !== "" || logins.length > RECENT_READS_MAX,
  };
}

function whyMissing(error: unknown): "deleted" | "unreadable" {
  const kind = error instanceof ConsoleError && error.failure.kind;
  if (kind !== "not-found" && kind !== "failed") throw error;
  return kind === "not-found" ? "deleted" : "unreadable";
}

/** Finds the sessions that were created from an IP address or range, among up to 65,000 per page. */
export async function findByAddress(
  instances: Instances,
  { tenant: tenantId, address, cursor }: Api["address"]["request"],
): Promise<Page<ListedRow>> {
  // The authority's own error would name a field of the request.
  if (isMalformedRange(address)) throw new ConsoleError("invalid", `Enter ${RANGE_FORMAT}`);
  const filter = { tenantId, ipAddress: address };
  const found = await findSessions(instances, filter, { cursor, rows: ROWS_MAX, calls: 64 });
  const rows = found.rows.map((record) => {
    const { tenant, subject, sessionId, createdAtMs = 0 } = record;
    return { tenant, subject, sessionId, atMs: createdAtMs, record };
  });
  return { rows: rows.sort(newestFirst), next: found.next };
}

/**
 * Lists how a user's sessions ended, newest first. A record has the device, but is deleted after its
 * policy's `retention`. The audit trail lasts longer, and has the caller and the note.
 */
export async function findEnded(
  instances: Instances,
  { tenant: tenantId, subject }: User,
): Promise<Excerpt<EndRow>> {
  // The trail is read first, so that each session in it has a record unless it has ended.
  const filter = { tenantId, subject, excludeRoutine: true };
  const trail = await readAudit(instances, filter, { rows: 500, calls: 12 });
  const found = await findSessions(instances, { tenantId, subject }, { rows: 256, calls: 16 });
  const hasAllRecords = found.next === "";
  const records = new Map(found.rows.map((row) => [row.sessionId, row]));
  const ends = trail.rows.filter(isEnd);
  const groups = ends.filter(({ sessionId }) => sessionId === "");
  const listed = new Set(ends.map(({ sessionId }) => sessionId));
  const rows: EndRow[] = [];
  const merged = new Set<AuditRow | undefined>();
  // A revocation of many sessions writes no entry for each of them.
  for (const record of found.rows) {
    const { sessionId, state, endedAtMs: atMs = 0, endReason: reason } = record;
    if (state === "active" || listed.has(sessionId)) continue;
    const group = groups.find((entry) => entry.atMs === atMs && entry.reason === reason);
    merged.add(group);
    rows.push({
      sessionId,
      atMs,
      reason,
      caller: group?.caller ?? "",
      note: group?.note ?? "",
      record,
    });
  }
  const isPartial = trail.next !== "" || !hasAllRecords;
  for (const entry of ends.filter((end) => !merged.has(end))) {
    const row = endRow(entry, records.get(entry.sessionId));
    if (row.sessionId === "") {
      // After the retention, neither the record nor the login's audit entry need remain.
      const isRecent = systemClock.wallMs() - row.atMs < POLICY_DURATIONS.retentionMs.min;
      const otherwise = isRecent && !isPartial ? "none" : "unknown";
      row.candidates = hasCandidate(row.atMs, trail.rows, records) ? "some" : otherwise;
    }
    rows.push(row);
  }
  // A deleted session with no end in the user's trail, as after a revocation of the whole tenant.
  const lastGroupMs = groups[0]?.atMs ?? -1;
  for (const { sessionId, atMs = 0 } of hasAllRecords ? trail.rows : []) {
    if (listed.has(sessionId) || records.has(sessionId) || atMs <= lastGroupMs) continue;
    listed.add(sessionId);
    rows.push({ sessionId, atMs, reason: undefined, caller: "", note: "", record: undefined });
  }
  return { rows: rows.sort(newestFirst), isPartial };
}

/** True if the history has a session that a revocation at `revokedAtMs` may have ended. */
function hasCandidate(
  revokedAtMs: number,
  trail: readonly AuditRow[],
  records: ReadonlyMap<string, SessionRow>,
): boolean {
  const earlier = trail.filter(
    ({ sessionId, atMs = 0 }) => sessionId !== "" && atMs <= revokedAtMs,
  );
  const ended = new Set(earlier.filter(isEnd).map(({ sessionId }) => sessionId));
  return (
    earlier.some(({ sessionId }) => !records.has(sessionId) && !ended.has(sessionId)) ||
    records
      .values()
      .some(
        ({ state, createdAtMs = 0, endedAtMs = 0 }) =>
          state === "revoked" && createdAtMs <= revokedAtMs && revokedAtMs <= endedAtMs,
      )
  );
}

function isEnd({ action, reason }: AuditRow): boolean {
  return action === "expiry" || action.includes("Revoke") || reason !== "";
}

function endRow(entry: AuditRow, record: SessionRow | undefined): EndRow {
  const { sessionId, atMs = 0, reason, caller, note } = entry;
  if (entry.action !== "expiry") return { sessionId, atMs, reason, caller, note, record };
  const expiry = expiryText(note === "EXPIRED_ABSOLUTE");
  // The entry is written after the expiry, and after any recovery window.
  const endedAtMs = record?.state === "expired" ? record.endedAtMs : undefined;
  return { sessionId, atMs: endedAtMs ?? atMs, reason: expiry, caller: "", note: "", record };
}

function newestFirst(a: { atMs: number }, b: { atMs: number }): number {
  return b.atMs - a.atMs;
}
