import { PARTITION_COUNT } from "../session/partition.ts";
import type { ArchiveStep } from "../store/archive.ts";
import type { Store } from "../store/store.ts";
import { formatEnded } from "./archive-line.ts";
import { type Claim, FileSink, type LineBatch, type SinkFile } from "./file-sink.ts";

/** The maximum number of sessions per archive batch. Redis also ends a batch after 1 MiB. */
const ARCHIVE_BATCH_MAX = 100;

/**
 * Creates the sink that appends ended sessions to the archive file. Each partition queues at most
 * `waitingMax` sessions for it.
 */
export function createArchiveFile(
  store: Pick<Store, "exportArchive">,
  { waitingMax, ...file }: SinkFile & Pick<ArchiveStep, "waitingMax">,
): FileSink {
  async function* read(step: Omit<ArchiveStep, "written">): AsyncGenerator<LineBatch, void> {
    let batch = await store.exportArchive({ ...step, written: undefined });
    while (batch !== undefined) {
      yield { lines: batch.records.map(formatEnded), missed: batch.missed };
      batch = await store.exportArchive({ ...step, written: batch });
    }
  }
  const feeds = Array.from({ length: PARTITION_COUNT }, (_, partition) => ({
    partition,
    stream: "archive",
    read: (claim: Claim) => read({ ...claim, partition, waitingMax, limit: ARCHIVE_BATCH_MAX }),
  }));
  return new FileSink({
    ...file,
    feeds,
    words: { whole: "the archive", entries: "ended sessions" },
  });
}
