import { keyDigest, subjectPartition } from "../../session/partition.js";
import type { LabelQuery, ListPage, ListQuery } from "../commands/list-sessions.js";
import type { SessionRecord } from "../commands/session-record.js";
import { STEP_SESSIONS } from "../in-steps.js";
import type { RedisLink } from "./connection/redis-link.js";
import { decodeRecord } from "./scripts/decode-session.js";
import { ReplyList } from "./scripts/reply.js";

/** A request for one page of the index with the key `index`. */
interface IndexQuery extends Pick<ListQuery, "limit" | "after"> {
  readonly partition: number;
  readonly index: string;
  readonly includesEnded: boolean;
}

/** Reads one page of a subject's live sessions. */
export async function listSessions(link: RedisLink, query: ListQuery): Promise<ListPage> {
  const { tenantId, subject } = query;
  const partition = subjectPartition(tenantId, subject);
  const index = link.keys.index(partition, keyDigest(tenantId, subject));
  return await listIndex(link, { ...query, partition, index, includesEnded: false });
}

/** Reads one page of a partition's live and ended sessions that have a label. */
export async function listLabeled(link: RedisLink, query: LabelQuery): Promise<ListPage> {
  const index = link.keys.label(query.partition, query.labelDigest);
  return await listIndex(link, { ...query, index, includesEnded: true });
}

/** Reads a few sessions per script call. It checks at most `limit` ids, so a page may be short. */
async function listIndex(link: RedisLink, query: IndexQuery): Promise<ListPage> {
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

async function listStep(link: RedisLink, query: IndexQuery): Promise<ListPage> {
  const { partition, index, limit, after, includesEnded } = query;
  const reply = await link.run("list_sessions", {
    partition,
    attempt: "list sessions",
    weight: limit,
    keys: [link.keys.head(partition), index],
    args: [limit, after?.sessionId ?? "", after?.createdAtMs ?? 0, ...(includesEnded ? [1] : [])],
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
