import { partitionOf } from "../../session/partition.js";
import type { Precondition } from "../commands/precondition.js";
import type { ReadOptions, SessionRecord } from "../commands/session-record.js";
import { encodePrecondition } from "./connection/mutation.js";
import type { RedisLink } from "./connection/redis-link.js";
import { decodeRecord } from "./scripts/decode-session.js";
import { unpackHistory } from "./scripts/packed-history.js";
import { ReplyList, toBytes } from "./scripts/reply.js";

/** Reads the record of a session, live or ended. */
export async function readSession(
  link: RedisLink,
  sessionId: string,
  {
    precondition,
    history,
    privateFacts,
    latest,
  }: ReadOptions & { readonly precondition: Precondition | undefined },
): Promise<SessionRecord | undefined> {
  const partition = partitionOf(sessionId);
  const reply = await link.run("read_session", {
    partition,
    attempt: "read a session",
    keys: [link.keys.head(partition), link.keys.session(partition, sessionId)],
    args: [
      JSON.stringify({
        ...encodePrecondition(precondition),
        history,
        private: privateFacts,
        latest,
      }),
    ],
  });
  if (reply === null) return undefined;
  if (history !== true && privateFacts !== true && latest !== true) {
    return decodeRecord(sessionId, toBytes(reply));
  }
  const list = new ReplyList(reply);
  return {
    ...decodeRecord(list.text(3), list.bytes(0)),
    ...(history === true && { history: unpackHistory(list.bytes(1)) }),
    ...(list.bytes(2).length > 0 && { privateFacts: list.bytes(2) }),
  };
}
