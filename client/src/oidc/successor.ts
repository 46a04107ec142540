import { sleep, systemClock } from "../base/clock.js";
import type { Session } from "../base/session.js";
import type { TenantSessions } from "../session-client.js";

/** The methods that a refresher uses. Without `list`, it cannot find a replaced session's successor. */
export type Sessions = Pick<TenantSessions, "get" | "getPrivate" | "update"> &
  Partial<Pick<TenantSessions, "list">>;

/** The pauses between searches. A login revokes first, and creates its session later or never. */
const PAUSES_MS = [0, 20, 80, 200, 400, 800, 1_500, 2_000];
const PAGES_MAX = 10;
const LOGINS_MAX = 8;

/** Returns the id of the live session that replaces an ended one within seconds, directly or not. */
export async function findSuccessor(
  sessions: Sessions,
  sessionId: string,
): Promise<string | undefined> {
  const old = await sessions.get(sessionId);
  if (old.ended?.reason !== "replaced" || old.subject === "" || !sessions.list) return undefined;
  for (const pauseMs of PAUSES_MS) {
    // The login's network calls take real time, even under a test's clock.
    await sleep(systemClock, pauseMs, "keeps-alive");
    let pageToken = "";
    for (let page = 0; page < PAGES_MAX && (page === 0 || pageToken !== ""); page += 1) {
      const listed = await sessions.list(old.subject, { pageSize: 100, pageToken });
      const found = await descendantAmong(listed.sessions, old, sessions);
      if (found !== undefined) return found;
      pageToken = listed.nextPageToken ?? "";
    }
  }
  return undefined;
}

async function descendantAmong(
  live: readonly Session[],
  old: Session,
  sessions: Sessions,
): Promise<string | undefined> {
  for (const candidate of live) {
    let link = candidate;
    for (let logins = 0; logins < LOGINS_MAX && link.replacesSessionId !== ""; logins += 1) {
      if (link.replacesSessionId === old.sessionId) return candidate.sessionId;
      if (link.createdAtMs < (old.ended?.atMs ?? 0)) break;
      link = await sessions.get(link.replacesSessionId);
    }
  }
  return undefined;
}
