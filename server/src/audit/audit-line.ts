import { status as GrpcCode } from "@grpc/grpc-js";

import type { AuditEntry } from "../store/audit-trail.js";

/** Formats an audit entry as one line of JSON, omitting empty fields. */
export function formatEntry(entry: AuditEntry): string {
  const { revision } = entry;
  const fields = {
    at: new Date(entry.place.atMs).toISOString(),
    event_id: entry.eventId,
    method: entry.method,
    caller: entry.caller,
    origin: entry.origin,
    tenant_id: entry.tenantId,
    subject: entry.subject,
    session_id: entry.sessionId,
    reason: entry.reason === "unspecified" ? "" : nameOf(entry.reason),
    initiating_entity: entry.initiatingEntity === "unspecified" ? "" : entry.initiatingEntity,
    reason_admin: entry.reasonAdmin,
    revision: revision && `${revision.partition}/${revision.generation}-${revision.sequence}`,
    status: GrpcCode[entry.statusCode] ?? String(entry.statusCode),
  };
  return JSON.stringify(fields, (_name, value: unknown) => (value === "" ? undefined : value));
}

/** Converts a kebab-case name, such as "user-logout", to snake_case, as in the gRPC API. */
export function nameOf(word: string): string {
  return word.replaceAll("-", "_");
}
