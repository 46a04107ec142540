import type { RedisLink } from "../connection/redis-link.js";
import { decodeEvents } from "../scripts/decode-event.js";
import { encodeRevision, ReplyList } from "../scripts/reply.js";

/** The number of events that one script call reads. */
const STEP = 200;

/**
 * Loads a partition's recent events into memory, so that a newly started instance can also replay
 * them after a failover.
 */
export async function recallEvents(link: RedisLink, partition: number): Promise<void> {
  let before = "+";
  for (;;) {
    const { generation } = link.knowledge.history(partition);
    const reply = await link.run("recall_events", {
      partition,
      attempt: "read recent revocation events",
      weight: STEP,
      keys: [link.keys.head(partition)],
      args: [before, STEP],
    });
    const events = decodeEvents(partition, new ReplyList(reply));
    const nowMs = link.knowledge.now();
    const areRemembered = events.every((event) =>
      link.knowledge.events.remember(event, Math.max(1, nowMs - event.atMs)),
    );
    if (events.length > 0) link.knowledge.noteSource(partition, generation);
    const last = events.at(-1);
    if (last === undefined || events.length < STEP || !areRemembered) return;
    before = encodeRevision(last.revision);
  }
}
