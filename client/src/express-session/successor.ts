import type { Session } from "../base/session.ts";
import { pollSessions } from "../poll-sessions.ts";
import type { TenantSessions } from "../session-client.ts";
import { decodeSettings } from "./session-data.ts";

/** The pauses between searches. A concurrent request revokes first, and creates its session later. */
const PAUSES_MS = [0, 10, 30, 60, 100, 200, 400, 800, 1_600];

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
  const live = pollSessions(PAUSES_MS, (pageToken) =>
    sessions.list(subject, { pageSize: 500, pageToken }),
  );
  for await (const session of live) if (lineageOf(session) === lineage) return session;
  return undefined;
}
