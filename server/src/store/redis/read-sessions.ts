import { keyDigest, partitionOf, subjectPartition } from "../../session/partition.ts";
import type { Precondition } from "../commands/common.ts";
import type {
  FindQuery,
  FindStep,
  LabelQuery,
  ListPage,
  ListQuery,
  SubjectScanQuery,
  SubjectScanStep,
} from "../commands/read-sessions.ts";
import type { ReadOptions, SessionRecord } from "../commands/session-record.ts";
import { fitPage, SESSIONS_PER_STEP } from "../steps.ts";
import { encodePrecondition } from "./connection/mutation.ts";
import type { ScriptRunner } from "./connection/script-runner.ts";
import { decodeRecord, encodeState, unpackHistory } from "./scripts/decode-session.ts";
import { ReplyList, toBytes } from "./scripts/reply.ts";

/** Reads the record of a session, live or ended. */
export async function readSession(
  runner: ScriptRunner,
  sessionId: string,
  {
    precondition,
    history,
    privateData,
    latest,
  }: ReadOptions & { readonly precondition: Precondition | undefined },
): Promise<SessionRecord | undefined> {
  const partition = partitionOf(sessionId);
  const reply = await runner.run("read_session", {
    partition,
    attempt: "read a session",
    keys: [runner.keys.head(partition), runner.keys.session(partition, sessionId)],
    args: [
      JSON.stringify({
        ...encodePrecondition(precondition),
        history,
        private: privateData,
        latest,
      }),
    ],
  });
  if (reply === null) return undefined;
  if (history !== true && privateData !== true && latest !== true) {
    return decodeRecord(sessionId, toBytes(reply));
  }
  const list = new ReplyList(reply);
  return {
    ...decodeRecord(list.text(3), list.bytes(0)),
    ...(history === true && { history: unpackHistory(list.bytes(1)) }),
    ...(list.bytes(2).length > 0 && { privateData: list.bytes(2) }),
  };
}

/** Checks whether an unexpired idempotency record exists. */
export async function hasRequest(
  runner: ScriptRunner,
  partition: number,
  key: string,
): Promise<boolean> {
  const reply = await runner.run("has_request", {
    partition,
    attempt: "look up an idempotency record",
    keys: [runner.keys.head(partition)],
    args: [JSON.stringify({ request: key })],
  });
  return reply === 1;
}

/** A request for one page of the index with the key `index`. */
interface IndexQuery extends Pick<ListQuery, "limit" | "after" | "includesEnded" | "skips"> {
  readonly partition: number;
  readonly index: string;
}

/** Reads one page of a subject's live sessions. */
export async function listSessions(runner: ScriptRunner, query: ListQuery): Promise<ListPage> {
  const { tenantId, subject } = query;
  const partition = subjectPartition(tenantId, subject);
  const index = runner.keys.index(partition, keyDigest(tenantId, subject));
  // Only the first step of a page skips, so such a page has no further one.
  if (query.skips !== undefined) return await listStep(runner, { ...query, partition, index });
  return await listIndex(runner, { ...query, partition, index });
}

/** Reads one page of a partition's live and ended sessions that have a label. */
export async function listLabeled(runner: ScriptRunner, query: LabelQuery): Promise<ListPage> {
  const index = runner.keys.label(query.partition, query.labelDigest);
  return await listIndex(runner, { ...query, index, includesEnded: true });
}

/** Reads a few sessions per script call. It checks at most `limit` ids, so a page may be short. */
async function listIndex(runner: ScriptRunner, query: IndexQuery): Promise<ListPage> {
  const records: SessionRecord[] = [];
  let { after } = query;
  for (let left = query.limit; ; left -= SESSIONS_PER_STEP) {
    const page = await listStep(runner, {
      ...query,
      after,
      limit: Math.min(left, SESSIONS_PER_STEP),
    });
    records.push(...page.records);
    const isFull = left <= SESSIONS_PER_STEP || fitPage(records).length < records.length;
    if (page.next === undefined || isFull) {
      return { records, next: page.next };
    }
    after = page.next;
  }
}

async function listStep(runner: ScriptRunner, query: IndexQuery): Promise<ListPage> {
  const { partition, index, limit, after, includesEnded = false, skips } = query;
  const reply = await runner.run("list_sessions", {
    partition,
    attempt: "list sessions",
    weight: limit,
    keys: [runner.keys.head(partition), index],
    args: [
      limit,
      after?.sessionId ?? "",
      after?.createdAtMs ?? 0,
      includesEnded ? 1 : "",
      ...(skips ? [JSON.stringify(skips)] : []),
    ],
  });
  const list = new ReplyList(reply);
  const records: SessionRecord[] = [];
  for (let position = 3; position + 1 < list.length; position += 2) {
    const sessionId = list.text(position);
    records.push(decodeRecord(sessionId, list.bytes(position + 1)));
  }
  const last = list.text(0);
  return {
    records,
    next: last === "" ? undefined : { sessionId: last, createdAtMs: list.number(1) },
    ...(skips && { changedCount: list.number(2) }),
  };
}

/** Runs one step of a search for matching sessions in a partition. */
export async function findSessions(runner: ScriptRunner, query: FindQuery): Promise<FindStep> {
  const { partition, filter, after, limit } = query;
  const { tenantId, subject, state, createdBeforeMs, dataContains } = filter;
  const command = {
    ...{ partition, after, most: limit, before: createdBeforeMs },
    tenant: tenantId === undefined ? undefined : keyDigest(tenantId),
    subject:
      tenantId === undefined || subject === undefined ? undefined : keyDigest(tenantId, subject),
    state: state === undefined ? undefined : encodeState(state),
  };
  const reply = await runner.run("find_sessions", {
    partition,
    attempt: "find sessions",
    weight: SESSIONS_PER_STEP,
    keys: [runner.keys.head(partition)],
    args: [...runner.logArguments, JSON.stringify(command), ...dataContains],
  });
  const list = new ReplyList(reply);
  const next = list.text(0);
  return {
    records: Array.from({ length: (list.length - 4) / 2 }, (_, index) =>
      decodeRecord(list.text(4 + 2 * index), list.bytes(5 + 2 * index)),
    ),
    read: list.number(1),
    matched: list.number(2),
    tenantSessions: list.number(3),
    next: next === "" ? undefined : next,
  };
}

/** Runs one step of a scan for a subject's stored sessions. */
export async function scanSubject(
  runner: ScriptRunner,
  { tenantId, subject, archivedWith, after }: SubjectScanQuery,
): Promise<SubjectScanStep> {
  const partition = subjectPartition(tenantId, subject);
  const archive = archivedWith !== undefined;
  const command = { partition, archive, after, subject: keyDigest(tenantId, subject) };
  const reply = new ReplyList(
    await runner.run("scan_subject", {
      partition,
      attempt: "find a subject's stored sessions",
      weight: SESSIONS_PER_STEP,
      keys: [runner.keys.head(partition)],
      args: [...runner.logArguments, JSON.stringify(command), archivedWith ?? ""],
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
