import { keyDigest, subjectPartition } from "../../session/partition.js";
import type { ListPage, ListQuery } from "../commands/list-sessions.js";
import type { SessionRecord } from "../commands/session-record.js";
import { STEP_SESSIONS } from "../in-steps.js";
import type { RedisLink } from "./link/redis-link.js";
import { decodeRecord } from "./reply/decode-session.js";
import { ReplyList } from "./reply/reply.js";

/**
 * Reads one page of a subject's live sessions, a few per script call. It checks at most `limit`
 * ids, so a page may be short.
 */
export async function listSessions(link: RedisLink, query: ListQuery): Promise<ListPage> {
  const records: SessionRecord[] = [];
  let { after } = query;
  for (let left = query.limit; ; left -= STEP_SESSIONS) {
    const page = await listStep(link, { ...query, after, limit: Math.min(left, STEP_SESSIONS) });
    records.push(...page.records);
    if (page.next === undefined || left <= STEP_SESSIONS) {
      return { records, next: page.next };
    }
    after = page.next;
  }
}

async function listStep(link: RedisLink, query: ListQuery): Promise<ListPage> {
  const { tenantId, subject, limit, after } = query;
  const partition = subjectPartition(tenantId, subject);
  const reply = await link.run("list_sessions", {
    partition,
    attempt: "list sessions",
    weight: limit,
    keys: [link.keys.head(partition), link.keys.index(partition, keyDigest(tenantId, subject))],
    args: [limit, after?.sessionId ?? "", after?.createdAtMs ?? 0],
  });
  const list = new ReplyList(reply);
  const records: SessionRecord[] = [];
  for (let position = 2; position + 1 < list.length; position += 2) {
    const sessionId = list.text(position);
    records.push(decodeRecord(sessionId, list.bytes(position + 1)));
  }
  const last = list.text(0);
  return {
    records,
    next: last === "" ? undefined : { sessionId: last, createdAtMs: list.number(1) },
  };
}
