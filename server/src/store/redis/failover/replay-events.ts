import type { RevocationEvent } from "../../../session/event.ts";
import type { Revision } from "../../../session/revision.ts";
import type { RevocationScope } from "../../commands/revoke-sessions.ts";
import { encodeCause, encodeScope } from "../connection/mutation.ts";
import type { ScriptRunner } from "../connection/script-runner.ts";
import { decodeEvents } from "../scripts/decode-event.ts";
import { encodeRevision, ReplyList } from "../scripts/reply.ts";
import type { ReplayCounts } from "./loss-report.ts";
import { reassertUpdate } from "./replay-update.ts";
import type { RememberedEvent } from "./state/recent-events.ts";
import type { ReplayTarget } from "./track-journal.ts";

/** The number of events that one script call reads. */
const PRELOAD_BATCH = 200;

/**
 * Loads a partition's recent events into memory, so that a newly started instance can also replay
 * them after a failover.
 */
export async function preloadEvents(runner: ScriptRunner, partition: number): Promise<void> {
  let before = "+";
  for (;;) {
    const { generation } = runner.state.lastSeenLog(partition);
    const reply = await runner.run("recall_events", {
      partition,
      attempt: "read recent revocation events",
      weight: PRELOAD_BATCH,
      keys: [runner.keys.head(partition)],
      args: [before, PRELOAD_BATCH],
    });
    const events = decodeEvents(partition, new ReplyList(reply));
    const nowMs = runner.state.now();
    const areRemembered = events.every((event) =>
      runner.state.events.remember(event, Math.max(1, nowMs - event.atMs)),
    );
    if (events.length > 0) runner.state.closeIfGenerationOutdated(partition, generation);
    const last = events.at(-1);
    if (last === undefined || events.length < PRELOAD_BATCH || !areRemembered) return;
    before = encodeRevision(last.revision);
  }
}

/**
 * The number of events per script call. It is small because each event may end up to 25 sessions,
 * and Redis is blocked meanwhile.
 */
export const REPLAY_BATCH = 10;

/** The method and caller that the audit trail shows for replayed events. */
export const REPLAY_ORIGIN = { method: "reassertion", caller: "coatcheck" };

/** An event to replay. A log that contains either revision has the event's effect. */
interface EventToReplay {
  readonly first: Revision;
  readonly effectRevision: Revision;
  readonly effect: object;
}

/**
 * Replays the events that this instance remembers and that the partition's log has lost. It runs
 * before any other call in the partition.
 *
 * If the log lacks an event, it also lacks all later events of the same generation. Each generation
 * is therefore searched from newest to oldest, until an event is found that is present. Generations
 * are searched separately, because some events may already have been replayed into a later one.
 */
export async function reassertEvents(
  runner: ReplayTarget["runner"],
  partition: number,
): Promise<ReplayCounts> {
  const { state } = runner;
  const lateArrivalCount = state.events.lateArrivalCount(partition);
  const startGeneration = state.lastSeenLog(partition).generation;
  const events = state.events.listNewestFirst(partition);
  const searchedEvents: RememberedEvent[] = [];
  let lost = 0;
  let replayed = 0;
  for (let first = 0; first < events.length;) {
    const end = endOfGeneration(events, first);
    const batch = events.slice(first, Math.min(first + REPLAY_BATCH, end));
    const result = await reassertBatch(runner, partition, batch.map(toReplay));
    searchedEvents.push(...batch.slice(0, result.searched));
    // Another event may have taken the revision at which the search stopped.
    const kept = batch[result.searched];
    if (kept) await runner.mode.verify(() => [{ atMs: kept.event.atMs, ...kept.effectRevision }]);
    lost += result.lost;
    replayed += result.replayed;
    first = result.searched < batch.length ? end : first + batch.length;
  }
  const { generation, sequence } = state.lastSeenLog(partition);
  // The other connection has found a newer generation, which may lack the events that were just
  // replayed.
  if (generation !== startGeneration) return { lost: 0, replayed };
  const seen = runner.mode.highestSeen(partition);
  const effectRevision =
    seen?.generation === generation ? seen : { partition, generation, sequence };
  // Both connections may detect the same loss, so count it only once.
  const isCounted = state.events.generationHasAllEvents(effectRevision);
  state.events.recordReplay(effectRevision, searchedEvents, lateArrivalCount);
  return { lost: isCounted ? 0 : lost, replayed };
}

/**
 * Returns the index after the last event that has the same generation as the event at `position`.
 */
function endOfGeneration(events: readonly RememberedEvent[], position: number): number {
  const generation = events[position]?.effectRevision.generation;
  const end = events.findIndex(
    ({ effectRevision }, index) => index > position && effectRevision.generation !== generation,
  );
  return end < 0 ? events.length : end;
}

/**
 * Replays the events that the log lacks, up to the first one whose `effectRevision` it contains.
 */
export async function reassertBatch(
  runner: ReplayTarget["runner"],
  partition: number,
  events: readonly EventToReplay[],
): Promise<ReplayCounts & { readonly searched: number }> {
  const encoded = events.map(({ first, effectRevision, effect }) => ({
    first: encodeRevision(first),
    place: encodeRevision(effectRevision),
    ...effect,
  }));
  await Promise.all(encoded.map((event) => reassertUpdate({ runner, partition }, event)));
  const reply = new ReplyList(
    await runner.send("reassert_events", {
      partition,
      attempt: "replay revocations that Redis lost",
      weight: events.length,
      keys: [runner.keys.head(partition)],
      args: [
        ...runner.logArguments,
        JSON.stringify({
          partition,
          ...runner.auditArgument(REPLAY_ORIGIN),
          events: encoded,
        }),
      ],
    }),
  );
  return { searched: reply.number(1), lost: reply.number(2), replayed: reply.number(3) };
}

function toReplay({ event, effectRevision }: RememberedEvent): EventToReplay {
  const subject = event.target.kind === "subject" ? event.target.subject : undefined;
  return {
    first: event.revision,
    effectRevision,
    effect: { ...effectOf(event), subject_id: subject },
  };
}

/**
 * Encodes an event for the replay script and the journal, with only the digest of a subject. A lost
 * rotation is replayed as a revocation of the session, because the old token would otherwise be
 * valid again, and an attacker may hold it. So is a session's part of a subject-wide change, whose
 * values are in no event, unless its proof shows that the session has them (P-141).
 */
export function effectOf(event: RevocationEvent): object {
  if (event.unmatched !== undefined && event.target.kind === "session") {
    // An older release would skip the conditions, so it sees the cutoff of a subject that cannot exist.
    return {
      ...{ event: `${event.eventId}.1`, scope: "subject", subject: "-" },
      cutoff: encodeRevision(event.revision),
      unmatched: { ...event.unmatched, session: event.target.sessionId },
    };
  }
  const isChange = event.kind === "changed";
  return {
    // The revocation is a different event from the change, so it needs its own id.
    event: isChange ? `${event.eventId}.1` : event.eventId,
    ...encodeCause({
      reason: isChange ? "security-policy" : event.reason,
      initiatingEntity: isChange ? "system" : event.initiatingEntity,
      reasonAdmin: "",
      reasonUser: "",
    }),
    ...(event.target.kind === "session"
      ? { session: event.target.sessionId, proof: event.proof }
      : {
          ...encodeScope(scopeOf(event, event.target)),
          subject_id: undefined,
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
