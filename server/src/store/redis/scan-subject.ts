import { keyDigest, subjectPartition } from "../../session/partition.js";
import type { SubjectScanQuery, SubjectScanStep } from "../commands/scan-subject.js";
import { STEP_SESSIONS } from "../in-steps.js";
import type { RedisLink } from "./connection/redis-link.js";
import { decodeRecord } from "./scripts/decode-session.js";
import { ReplyList } from "./scripts/reply.js";

/** Runs one step of a scan for a subject's stored sessions. */
export async function scanSubject(
  link: RedisLink,
  { tenantId, subject, archivedWith, after }: SubjectScanQuery,
): Promise<SubjectScanStep> {
  const partition = subjectPartition(tenantId, subject);
  const archive = archivedWith !== undefined;
  const command = { partition, archive, after, subject: keyDigest(tenantId, subject) };
  const reply = new ReplyList(
    await link.run("scan_subject", {
      partition,
      attempt: "find a subject's stored sessions",
      weight: STEP_SESSIONS,
      keys: [link.keys.head(partition)],
      args: [...link.logArguments, JSON.stringify(command), archivedWith ?? ""],
    }),
  );
  const next = reply.text(0) === "" ? undefined : reply.text(0);
  const length = reply.length - 1;
  if (!archive) {
    const sessionIds = Array.from({ length }, (_, index) => reply.text(1 + index));
    return { sessionIds, archived: [], next };
  }
  const archived = Array.from({ length: length / 2 }, (_, index) =>
    decodeRecord(reply.text(1 + 2 * index), reply.bytes(2 + 2 * index)),
  );
  return { sessionIds: [], archived, next };
}
