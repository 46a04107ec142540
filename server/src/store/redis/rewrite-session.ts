import { partitionOf } from "../../session/partition.js";
import type { RewriteCommand, RewriteResult } from "../commands/rewrite-session.js";
import { unexpected } from "./connection/mutation.js";
import type { RedisLink } from "./connection/redis-link.js";
import { packHistory } from "./scripts/packed-history.js";
import { ReplyList } from "./scripts/reply.js";

/** Replaces a session's stored data and its earlier versions, for example after re-encryption. */
export async function rewriteSession(
  link: RedisLink,
  { sessionId, expectedVersion, facts, privateFacts, history }: RewriteCommand,
): Promise<RewriteResult> {
  const partition = partitionOf(sessionId);
  const reply = await link.run("rewrite_session", {
    partition,
    attempt: "re-encrypt a session's attributes",
    keys: [link.keys.head(partition), link.keys.session(partition, sessionId)],
    args: [
      String(expectedVersion),
      facts,
      packHistory(history),
      ...(privateFacts ? [privateFacts] : []),
    ],
  });
  const status = new ReplyList(reply).text(0);
  if (status === "REWRITTEN") return "rewritten";
  if (status === "OVERTAKEN") return "overtaken";
  throw unexpected("rewrite_session", status);
}
