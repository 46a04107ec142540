import { FindSessionsRequest, type ListAuditEventsRequest } from "@coatcheck/proto";

import { systemClock } from "../base/clock.ts";
import { ConsoleError } from "./failure.ts";
import type { Instances } from "./instances.ts";
import type { AuditRow, Page, SessionRow } from "./page/api.ts";
import { auditRow, sessionRow } from "./rows.ts";

/** A scan starts no further call after this time, so that the page does not time out. */
const SCAN_MS_MAX = 10_000;
const AUDIT_PAGE_MAX = 500;

/** Where a scan starts, and the number of rows or calls at which it stops. */
interface Scan {
  readonly cursor?: string;
  readonly rows: number;
  readonly calls: number;
}

export async function readSession(instances: Instances, sessionId: string): Promise<SessionRow> {
  const { session } = await instances.call("getSession", { sessionId });
  if (session === undefined) throw new ConsoleError("not-found", "No session has this id");
  return sessionRow(session);
}

/** Reads audit entries, newest first. */
export async function readAudit(
  instances: Instances,
  filter: Partial<ListAuditEventsRequest>,
  limits: Scan,
): Promise<Page<AuditRow>> {
  return await scan(limits, async (pageToken, rowsLeft) => {
    const pageSize = Math.min(rowsLeft, AUDIT_PAGE_MAX);
    const reply = await instances.call("listAuditEvents", { ...filter, pageToken, pageSize });
    return { rows: reply.events.map(auditRow), next: reply.nextPageToken };
  });
}

/** Finds active and ended sessions, in no particular order. */
export async function findSessions(
  instances: Instances,
  filter: Partial<FindSessionsRequest>,
  limits: Scan,
): Promise<Page<SessionRow>> {
  const { rows, next } = await scan(limits, async (pageToken, pageSize) => {
    const request = FindSessionsRequest.create({ ...filter, pageToken, pageSize });
    const reply = await instances.call("findSessions", request);
    return { rows: reply.sessions.map(sessionRow), next: reply.nextPageToken };
  });
  // A scan can return a session twice.
  return { rows: [...new Map(rows.map((row) => [row.sessionId, row])).values()], next };
}

/** Joins pages. Each call scans a limited amount of data, so any page can be short or empty. */
async function scan<Row>(
  limits: Scan,
  read: (cursor: string, rowsLeft: number) => Promise<Page<Row>>,
): Promise<Page<Row>> {
  const untilMs = systemClock.monotonicMs() + SCAN_MS_MAX;
  const rows: Row[] = [];
  let next = limits.cursor ?? "";
  for (let calls = 0; calls < limits.calls && rows.length < limits.rows; calls += 1) {
    const page = await read(next, limits.rows - rows.length);
    rows.push(...page.rows);
    ({ next } = page);
    if (next === "" || systemClock.monotonicMs() > untilMs) break;
  }
  return { rows, next };
}
