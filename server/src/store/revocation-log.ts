import type { RevocationEvent } from "../session/event.js";
import type { Revision } from "../session/revision.js";
import type { IncidentMode } from "./incident.js";

/**
 * The verdict on a position: can the events after it be read without a gap?
 *
 * - `continue`: yes.
 * - `too-old`: the log has been trimmed after the position.
 * - `history-forked`: the position lies on a history that was lost.
 * - `behind`: the position is ahead of this log; nothing can be said.
 *
 * docs/protocol/log.md has the table of verdicts.
 */
export type ResumeVerdict = "continue" | "too-old" | "history-forked" | "behind";

/** The most events that one pull returns, whatever it asks for. */
export const PULL_MAX = 1_000;

/** The result of a pull. */
export interface PullResult {
  /** The head, read in the same step as the events. */
  readonly head: Revision;
  readonly verdict: ResumeVerdict;
  /** The events after the position, oldest first; empty unless `continue`. */
  readonly events: readonly RevocationEvent[];
  /**
   * The last position that `events` reach: the head, or the last event where there are as many as
   * the limit. The head unless `continue`.
   */
  readonly through: Revision;
  /** The incident mode of the partition, where one is running. */
  readonly incident?: IncidentMode | undefined;
}

/** The ordered, durable list of events of each partition. */
export interface RevocationLog {
  /**
   * Reads the log; there is no other way to. Notices a change of Redis history and
   * opens a new generation in the same step.
   *
   * @param from undefined asks for the head alone.
   * @param limit the most events to return, 1 to `PULL_MAX`.
   */
  pull(partition: number, from: Revision | undefined, limit: number): Promise<PullResult>;
  /**
   * Does the same for a position that has left the memory of replicas. Such reads wait with the
   * calls of others, and no revocation waits for them.
   */
  pullHistory(partition: number, from: Revision | undefined, limit: number): Promise<PullResult>;
  /**
   * Calls `listener` when a partition probably has new events, from this replica or
   * another. A call may be lost without harm. Returns the function that unsubscribes.
   */
  onNudge(listener: (partition: number) => void): () => void;
}
