import type { Evidence } from "./evidence.js";
import { type Finding, find } from "./violation.js";

/**
 * The time after which a follower that nobody answers gives up, and that again where a service or
 * the machine stood still, in ms.
 */
const TOLD_MS = 45_000;

/** A followed connection whose session ended while its service lived. */
interface Followed {
  readonly call: string;
  readonly by: string;
  readonly ticket: string;
  readonly dueMs: number;
}

/** P-90, P-93: a followed connection is told that its session has ended. */
export function checkFollowed(evidence: Evidence): Finding {
  const { history } = evidence;
  const toldMs = new Map(
    history.flatMap((record) => (record.kind === "unfollowed" ? [[record.call, record.atMs]] : [])),
  );
  return find("P-90", connectionsOver(evidence), ({ call, by, ticket, dueMs }) =>
    (toldMs.get(call) ?? Infinity) > dueMs
      ? { atMs: dueMs, sentence: `${by} followed ${ticket} on, long after its end` }
      : undefined,
  );
}

function connectionsOver({ history, episodes, lives, boundMs }: Evidence): Followed[] {
  const lastMs = new Map<string, number>();
  for (const record of history) {
    lastMs.set(record.by, record.kind === "validated" ? record.answeredMs : record.atMs);
  }
  return history.flatMap((record) => {
    if (record.kind !== "sent" || record.operation !== "follow") return [];
    const { by, call, ticket: { id: ticket } = { id: "" } } = record;
    const endedMs = Math.min(lives.endOf(ticket), lives.deadlineOf(ticket));
    // A service that is fresh a bound later has heard of the end, or that it may have missed it.
    const heardMs = episodes.find(({ wellMs }) => wellMs >= endedMs + boundMs)?.wellMs;
    const dueMs = (heardMs ?? Infinity) + TOLD_MS;
    return dueMs <= (lastMs.get(by) ?? 0) ? [{ call, by, ticket, dueMs }] : [];
  });
}
