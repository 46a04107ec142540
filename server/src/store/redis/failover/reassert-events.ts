import type { RevocationEvent } from "../../../session/event.js";
import type { RevocationScope } from "../../commands/revoke-scope.js";
import type { RememberedEvent } from "../link/event-memory.js";
import type { Reassertion } from "../link/history-report.js";
import { encodeCause, encodeScope } from "../link/mutation.js";
import type { RedisLink } from "../link/redis-link.js";
import { encodeRevision, ReplyList } from "../reply/reply.js";

/** The events that one script looks at: each may end a session or 25, and others wait meanwhile. */
const STEP = 10;

/** The origin of what is replayed, in the audit trail. */
const ORIGIN = { method: "reassertion", caller: "coatcheck" };

/** The parts of a link that saying again needs. */
type Link = Pick<RedisLink, "auditArgument" | "keys" | "knowledge" | "logArguments" | "send">;

/**
 * Replays what the present history of a partition lacks of what this replica remembers. Nothing
 * else is asked of the partition before.
 *
 * A history that lacks an event of a generation lacks all that came after it there. So each
 * generation is searched from its end, up to the first event that is not missing. They are searched
 * one by one, because a part may have been replayed already, and so be at the end of a later one.
 */
export async function reassertEvents(link: Link, partition: number): Promise<Reassertion> {
  const { knowledge } = link;
  const strays = knowledge.events.strays(partition);
  const opened = knowledge.history(partition).generation;
  const events = knowledge.events.latestFirst(partition);
  const moved: RememberedEvent[] = [];
  let lost = 0;
  let replayed = 0;
  for (let first = 0; first < events.length;) {
    const end = endOfGeneration(events, first);
    const part = events.slice(first, Math.min(first + STEP, end));
    const result = await reassertSome(link, partition, part);
    moved.push(...part.slice(0, result.searched));
    lost += result.lost;
    replayed += result.replayed;
    first = result.searched < part.length ? end : first + part.length;
  }
  const { generation, sequence } = knowledge.history(partition);
  // The other connection has found a later history, which may lack what was said here.
  if (generation !== opened) return { lost: 0, replayed };
  const place = { partition, generation, sequence };
  // Both connections may find the same loss, and it counts once.
  const isCounted = knowledge.events.isHeldBy(place);
  knowledge.events.hold(place, moved, strays);
  return { lost: isCounted ? 0 : lost, replayed };
}

/** Finds the first event of another generation than that of the one at a position. */
function endOfGeneration(events: readonly RememberedEvent[], position: number): number {
  const generation = events[position]?.place.generation;
  const end = events.findIndex(
    ({ place }, index) => index > position && place.generation !== generation,
  );
  return end < 0 ? events.length : end;
}

async function reassertSome(
  link: Link,
  partition: number,
  events: readonly RememberedEvent[],
): Promise<Reassertion & { readonly searched: number }> {
  const reply = new ReplyList(
    await link.send("reassert_events", {
      partition,
      attempt: "replay revocations that Redis lost",
      weight: events.length,
      keys: [link.keys.head(partition)],
      args: [
        ...link.logArguments,
        JSON.stringify({
          partition,
          ...link.auditArgument(ORIGIN),
          events: events.map(encodeEvent),
        }),
      ],
    }),
  );
  return { searched: reply.number(1), lost: reply.number(2), replayed: reply.number(3) };
}

/**
 * Encodes an event as the script takes it. A rotation ended the token before it. Without it that
 * token lives again, and nobody can tell whose hands it is in: so the session ends.
 */
function encodeEvent({ event, place }: RememberedEvent): object {
  const isRotation = event.kind === "changed";
  return {
    first: encodeRevision(event.revision),
    place: encodeRevision(place),
    // Its end is another event than the login.
    event: isRotation ? `${event.eventId}.1` : event.eventId,
    ...encodeCause({
      reason: isRotation ? "security-policy" : event.reason,
      initiatingEntity: isRotation ? "system" : event.initiatingEntity,
      reasonAdmin: "",
      reasonUser: "",
    }),
    ...(event.target.kind === "session"
      ? { session: event.target.sessionId }
      : {
          ...encodeScope(scopeOf(event, event.target)),
          cutoff: encodeRevision(event.cutoff ?? event.revision),
        }),
  };
}

function scopeOf(
  { tenantId }: RevocationEvent,
  target: Exclude<RevocationEvent["target"], { kind: "session" }>,
): RevocationScope {
  switch (target.kind) {
    case "subject":
      return {
        kind: "subject",
        tenantId,
        subject: target.subject,
        exceptSessionId: target.except[0],
      };
    case "tenant":
      return { ...target, tenantId };
    case "all":
      return target;
  }
}
