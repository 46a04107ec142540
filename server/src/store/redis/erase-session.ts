import type { EraseResult } from "../commands/erase-session.js";
import { mutateSession, unexpected } from "./connection/mutation.js";
import type { RedisLink } from "./connection/redis-link.js";

/** Deletes an ended session's record, and its copy in the archive's queue. */
export async function eraseSession(link: RedisLink, sessionId: string): Promise<EraseResult> {
  const reply = await mutateSession(link, sessionId, {
    script: "erase_session",
    attempt: "erase a session",
    command: {},
  });
  const status = reply.text(0);
  if (status === "ERASED") return "erased";
  if (status === "ABSENT") return "absent";
  if (status === "NOT_ENDED") return "not-ended";
  throw unexpected("erase_session", status);
}
