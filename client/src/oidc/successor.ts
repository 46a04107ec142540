import { pollSessions } from "../poll-sessions.ts";
import type { TenantSessions } from "../session-client.ts";

/** The methods that a refresher uses. */
export type Sessions = Pick<TenantSessions, "get" | "getPrivate" | "update" | "list">;

/** The pauses between searches. A login revokes first, and creates its session later or never. */
const PAUSES_MS = [0, 20, 80, 200, 400, 800, 1_500, 2_000];
const LOGINS_MAX = 8;

/** Returns the id of the live session that replaces an ended one within seconds, directly or not. */
export async function findSuccessor(
  sessions: Sessions,
  sessionId: string,
): Promise<string | undefined> {
  const old = await sessions.get(sessionId);
  if (old.ended?.reason !== "replaced" || old.subject === "") return undefined;
  const live = pollSessions(PAUSES_MS, (pageToken) =>
    sessions.list(old.subject, { pageSize: 100, pageToken }),
  );
  for await (const candidate of live) {
    let link = candidate;
    for (let logins = 0; logins < LOGINS_MAX && link.replacesSessionId !== ""; logins += 1) {
      if (link.replacesSessionId === old.sessionId) return candidate.sessionId;
      if (link.createdAtMs < (old.ended.atMs ?? 0)) break;
      link = await sessions.get(link.replacesSessionId);
    }
  }
  return undefined;
}
