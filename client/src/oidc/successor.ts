import { sleep, systemClock } from "../base/clock.js";
import type { SessionPage } from "../mutations/mutation-results.js";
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
  const { subject, ended } = await sessions.get(sessionId);
  if (ended?.reason !== "replaced" || subject === "" || !sessions.list) return undefined;
  for (const pauseMs of PAUSES_MS) {
    // The login's network calls take real time, even under a test's clock.
    await sleep(systemClock, pauseMs, "keeps-alive");
    let pageToken: string | undefined = "";
    for (let page = 0; page < PAGES_MAX && pageToken !== undefined; page += 1) {
      const listed: SessionPage = await sessions.list(subject, { pageSize: 100, pageToken });
      for (const live of listed.sessions) {
        let link = live;
        for (let logins = 0; logins < LOGINS_MAX; logins += 1) {
          if (link.replacesSessionId === sessionId) return live.sessionId;
          if (link.replacesSessionId === "" || link.createdAtMs < (ended.atMs ?? 0)) break;
          link = await sessions.get(link.replacesSessionId);
        }
      }
      pageToken = listed.nextPageToken;
    }
  }
  return undefined;
}
