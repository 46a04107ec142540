import { PARTITION_COUNT } from "../session/partition.js";
import { AUDIT_STREAMS, type AuditTrail, type ExportStep } from "../store/audit-trail.js";
import { formatEntry } from "./audit-line.js";
import { type Claim, FileSink, type LineBatch, type SinkFile } from "./file-sink.js";

/** The entries of one batch: some 200 kB. */
const BATCH_MAX = 500;

/** Makes the second sink of the audit trail (S-45). */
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
