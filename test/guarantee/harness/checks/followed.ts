import type { Evidence } from "./evidence.ts";
import { type CheckResult, checkCases } from "./violation.ts";

/**
 * The time after which a follower gives up without a response, doubled in case the service or the
 * machine was paused.
 */
const NOTIFY_TIMEOUT_MS = 45_000;

/** A `follow` call whose session ended while its service was running. */
interface Follower {
  readonly call: string;
  readonly by: string;
  readonly ticket: string;
  readonly dueMs: number;
}

/** P-90, P-93: a follower is notified when its session ends. */
export function checkFollowed(evidence: Evidence): CheckResult {
  const { history } = evidence;
  const notifiedMs = new Map(
    history.flatMap((record) => (record.kind === "unfollowed" ? [[record.call, record.atMs]] : [])),
  );
  return checkCases("P-90", followersOfEndedSessions(evidence), ({ call, by, ticket, dueMs }) =>
    (notifiedMs.get(call) ?? Infinity) > dueMs
      ? { atMs: dueMs, sentence: `${by} still followed ${ticket} long after it ended` }
      : undefined,
  );
}

function followersOfEndedSessions({ history, episodes, lifetimes, boundMs }: Evidence): Follower[] {
  const lastMs = new Map<string, number>();
  for (const record of history) {
    lastMs.set(record.by, record.kind === "validated" ? record.answeredMs : record.atMs);
  }
  return history.flatMap((record) => {
    if (record.kind !== "sent" || record.operation !== "follow") return [];
    const { by, call, ticket: { id: ticket } = { id: "" } } = record;
    const endedMs = Math.min(lifetimes.endOf(ticket), lifetimes.deadlineOf(ticket));
    // A service that is fresh L later has received either the event or a reset.
    const receivedMs = episodes.find(({ wellMs }) => wellMs >= endedMs + boundMs)?.wellMs;
    const dueMs = (receivedMs ?? Infinity) + NOTIFY_TIMEOUT_MS;
    return dueMs <= (lastMs.get(by) ?? 0) ? [{ call, by, ticket, dueMs }] : [];
  });
}
