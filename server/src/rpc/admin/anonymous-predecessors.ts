import { Session } from "@coatcheck/proto";

import type { SessionRecord } from "../../store/commands/session-record.ts";
import type { SessionStore } from "../../store/session-store.ts";

/** The longest chain to follow. An anonymous session gains a link each time it is recovered. */
const CHAIN_MAX = 1000;

/**
 * Returns the ids of the anonymous sessions that led to a session, newest first. They have no subject
 * and are in other partitions, but they hold the same person's address, browser and attributes. The
 * last id may have no record, and still be in the archive's queue.
 */
export async function anonymousPredecessors(
  store: Pick<SessionStore, "read">,
  { data }: SessionRecord,
): Promise<string[]> {
  const chain: string[] = [];
  let sessionId = Session.decode(data).replacesSessionId;
  while (sessionId !== "" && chain.length < CHAIN_MAX) {
    const record = await store.read(sessionId);
    const session = record === undefined ? Session.create() : Session.decode(record.data);
    if (session.subject !== "") break;
    chain.push(sessionId);
    sessionId = session.replacesSessionId;
  }
  return chain;
}
