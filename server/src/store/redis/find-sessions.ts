import { keyDigest } from "../../session/partition.js";
import type { FindQuery, FindStep } from "../commands/find-sessions.js";
import { STEP_SESSIONS } from "../in-steps.js";
import type { RedisLink } from "./connection/redis-link.js";
import { decodeRecord, encodeState } from "./scripts/decode-session.js";
import { ReplyList } from "./scripts/reply.js";

/** Runs one step of a search for matching sessions in a partition. */
export async function findSessions(link: RedisLink, query: FindQuery): Promise<FindStep> {
  const { partition, filter, after, most } = query;
  const { tenantId, state, createdBeforeMs, factsWith } = filter;
  const command = {
    ...{ partition, after, most, before: createdBeforeMs },
    tenant: tenantId === undefined ? undefined : keyDigest(tenantId),
    state: state === undefined ? undefined : encodeState(state),
  };
  const reply = await link.run("find_sessions", {
    partition,
    attempt: "find sessions",
    weight: STEP_SESSIONS,
    keys: [link.keys.head(partition)],
    args: [...link.logArguments, JSON.stringify(command), ...factsWith],
  });
  const list = new ReplyList(reply);
  const next = list.text(0);
  return {
    records: Array.from({ length: (list.length - 4) / 2 }, (_, index) =>
      decodeRecord(list.text(4 + 2 * index), list.bytes(5 + 2 * index)),
    ),
    read: list.number(1),
    matched: list.number(2),
    ofTenant: list.number(3),
    next: next === "" ? undefined : next,
  };
}
