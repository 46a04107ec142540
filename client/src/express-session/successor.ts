import { sleep, systemClock } from "../base/clock.js";
import type { Session } from "../base/session.js";
import type { TenantSessions } from "../session-client.js";
import { decodeSettings } from "./session-data.js";

/** The pauses between searches. A concurrent request revokes first, and creates its session later. */
const PAUSES_MS = [0, 10, 30, 60, 100, 200, 400, 800, 1_600];
const PAGES_MAX = 10;

/** Returns the id that a session shares with all sessions that replace it, directly or not. */
export function lineageOf({ attributes, sessionId }: Session): string {
  return decodeSettings(attributes)?.lineage ?? sessionId;
}

/** Returns the live session of `subject` that has replaced `previous`, or does so within seconds. */
export async function findSuccessor(
  sessions: TenantSessions,
  previous: Session,
  subject: string,
): Promise<Session | undefined> {
  const lineage = lineageOf(previous);
  for (const pauseMs of PAUSES_MS) {
    // The other request's network calls take real time, even under a test's clock.
    if (pauseMs > 0) await sleep(systemClock, pauseMs, "keeps-alive");
    let pageToken = "";
    for (let page = 0; page < PAGES_MAX && (page === 0 || pageToken !== ""); page += 1) {
      const listed = await sessions.list(subject, { pageSize: 500, pageToken });
      const found = listed.sessions.find((session) => lineageOf(session) === lineage);
      if (found !== undefined) return found;
      pageToken = listed.nextPageToken ?? "";
    }
  }
  return undefined;
}
