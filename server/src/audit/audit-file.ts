import { PARTITION_COUNT } from "../session/partition.js";
import { AUDIT_STREAMS, type AuditTrail, type ExportStep } from "../store/audit-trail.js";
import { formatEntry } from "./audit-line.js";
import { type Claim, FileSink, type LineBatch, type SinkFile } from "./file-sink.js";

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
