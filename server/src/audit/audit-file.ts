import { status as GrpcCode } from "@grpc/grpc-js";

import { PARTITION_COUNT } from "../session/partition.ts";
import {
  AUDIT_STREAMS,
  type AuditEntry,
  type AuditTrail,
  type ExportStep,
} from "../store/audit-trail.ts";
import { type Claim, FileSink, type LineBatch, type SinkFile } from "./file-sink.ts";

/** The maximum number of audit entries per exported batch, which is about 200 kB. */
const BATCH_MAX = 500;

/** Creates the sink that copies the audit trail from the store to a file (S-45). */
export function createAuditFile(trail: Pick<AuditTrail, "export">, file: SinkFile): FileSink {
  async function* read(step: Omit<ExportStep, "written">): AsyncGenerator<LineBatch, void> {
    let batch = await trail.export({ ...step, written: undefined });
    while (batch !== undefined) {
      yield { lines: batch.entries.map(formatEntry), missed: batch.missed };
      batch = await trail.export({ ...step, written: batch.mark });
    }
  }
  const feeds = Array.from({ length: PARTITION_COUNT }, (_, partition) =>
    AUDIT_STREAMS.map((stream) => ({
      partition,
      stream,
      read: (claim: Claim) => read({ ...claim, partition, stream, limit: BATCH_MAX }),
    })),
  ).flat();
  return new FileSink({
    ...file,
    feeds,
    words: { whole: "the audit trail", entries: "audit entries" },
  });
}

/** Formats an audit entry as one line of JSON, omitting empty fields. */
function formatEntry(entry: AuditEntry): string {
  const { revision } = entry;
  const fields = {
    at: new Date(entry.offset.atMs).toISOString(),
    event_id: entry.eventId,
    method: entry.method,
    caller: entry.caller,
    origin: entry.origin,
    tenant_id: entry.tenantId,
    subject: entry.subject,
    session_id: entry.sessionId,
    reason: entry.reason === "unspecified" ? "" : toSnakeCase(entry.reason),
    initiating_entity: entry.initiatingEntity === "unspecified" ? "" : entry.initiatingEntity,
    reason_admin: entry.reasonAdmin,
    revision: revision && `${revision.partition}/${revision.generation}-${revision.sequence}`,
    status: GrpcCode[entry.statusCode] ?? String(entry.statusCode),
  };
  return JSON.stringify(fields, (_name, value: unknown) => (value === "" ? undefined : value));
}

/** Converts a kebab-case name, such as "user-logout", to snake_case, as in the gRPC API. */
export function toSnakeCase(word: string): string {
  return word.replaceAll("-", "_");
}
