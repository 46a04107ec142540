import { setTimeout as sleep } from "node:timers/promises";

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

/** True if a live session of `subject` has replaced `previous`, or does so within a few seconds. */
export async function hasLiveSuccessor(
  sessions: TenantSessions,
  previous: Session,
  subject: string,
): Promise<boolean> {
  const lineage = lineageOf(previous);
  for (const pauseMs of PAUSES_MS) {
    if (pauseMs > 0) await sleep(pauseMs);
    let pageToken = "";
    for (let page = 0; page < PAGES_MAX && (page === 0 || pageToken !== ""); page += 1) {
      const listed = await sessions.list(subject, { pageSize: 500, pageToken });
      if (listed.sessions.some((session) => lineageOf(session) === lineage)) return true;
      pageToken = listed.nextPageToken ?? "";
    }
  }
  return false;
}
