import { ARCHIVE_WAIT_MS_MAX, type ArchiveBatch, type ArchiveStep } from "../archive.js";
import type { RedisLink } from "./connection/redis-link.js";
import { decodeRecord } from "./scripts/decode-session.js";
import { ReplyList } from "./scripts/reply.js";

/** Returns the ended sessions that have waited longest to be archived. */
export async function exportArchive(
  link: RedisLink,
  { partition, exporter, claimMs, limit, waitingMax, written }: ArchiveStep,
): Promise<ArchiveBatch | undefined> {
  const command = {
    exporter,
    claim: claimMs,
    limit,
    max: waitingMax,
    keep: ARCHIVE_WAIT_MS_MAX,
    written: written?.records.map(({ sessionId }) => sessionId) ?? [],
    told: written?.missed ?? 0,
  };
  const reply = await link.run("export_archive", {
    partition,
    attempt: "export the archive",
    keys: [link.keys.head(partition)],
    args: [JSON.stringify(command)],
  });
  if (reply === null) return undefined;
  const list = new ReplyList(reply);
  const records = Array.from({ length: (list.length - 1) / 2 }, (_, index) =>
    decodeRecord(list.text(1 + 2 * index), list.bytes(2 + 2 * index)),
  );
  return { records, missed: list.number(0) };
}
