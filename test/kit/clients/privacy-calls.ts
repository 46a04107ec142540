import {
  type AuditEvent,
  EraseSubjectRequest,
  type EraseSubjectResponse,
  type ExportedSession,
  ExportSubjectRequest,
  type ExportSubjectResponse,
} from "@coatcheck/proto";

import { invoke, type SessionApi } from "./session-api.ts";

/** Erases a subject of the tenant acme. */
export function erase(
  { admin }: SessionApi,
  request: Partial<EraseSubjectRequest>,
): Promise<EraseSubjectResponse> {
  const message = EraseSubjectRequest.create({ tenantId: "acme", ...request });
  return invoke(admin.eraseSubject.bind(admin), message);
}

/** Reads one page of the export of a subject of the tenant acme. */
export function exportPage(
  { admin }: SessionApi,
  request: Partial<ExportSubjectRequest>,
): Promise<ExportSubjectResponse> {
  const message = ExportSubjectRequest.create({ tenantId: "acme", ...request });
  return invoke(admin.exportSubject.bind(admin), message);
}

/** Reads all pages of an export. The sessions are keyed by id. */
export async function exportAll(api: SessionApi, subject: string) {
  const sessions = new Map<string, ExportedSession>();
  const events: AuditEvent[] = [];
  let pageToken = "";
  do {
    const page = await exportPage(api, { subject, pageToken });
    for (const exported of page.sessions) sessions.set(exported.session?.sessionId ?? "", exported);
    events.push(...page.auditEvents);
    pageToken = page.nextPageToken;
  } while (pageToken !== "");
  return { sessions, events };
}
