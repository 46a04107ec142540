import { compareRevisions, type Revision } from "../revision.ts";

/*
 * Decides whether a reader can resume the revocation log from its position without missing events.
 *
 * Redis may restart from an older file, or fail over to a replica that lacks the latest events. The
 * log then forks: a new generation continues from an earlier point, and the old generation's events
 * after that point are lost. A reader at or before the fork has missed nothing, and reads the rest
 * of the old generation and then the new one. A reader past the fork has applied events that the
 * log no longer has, and must reset.
 *
 * Only the verdict "behind" is temporary, because this instance may not have caught up yet.
 *
 * The memory store uses this code, and Redis uses `lua/lib/resume.lua`.
 * `test/store/contract/rules/resume.ts` runs the same cases against both.
 */

/** The point at which a generation ended and the next one began. */
export interface Fork {
  readonly generation: number;
  /** The last sequence of that generation that survived. */
  readonly lastSequence: number;
}

/** The range and the earlier generations that a log still has. */
export interface LogHistory {
  readonly head: Revision;
  /** The revision of the newest trimmed event, or the start of the log if none was trimmed. */
  readonly trimmedThrough: Revision;
  /** The generations before the head's, oldest first. */
  readonly forks: readonly Fork[];
}

/** Decides if the events after a position can be read without a gap. */
export function decideResume(
  position: Revision,
  history: LogHistory,
): "continue" | "too-old" | "history-forked" | "behind" {
  if (compareRevisions(position, history.head) > 0) {
    return "behind";
  }
  if (position.generation < history.head.generation) {
    const fork = history.forks.find(({ generation }) => generation === position.generation);
    if (fork === undefined) {
      return checkUnknown(position, history);
    }
    if (position.sequence > fork.lastSequence) {
      return "history-forked";
    }
  }
  return compareRevisions(position, history.trimmedThrough) < 0 ? "too-old" : "continue";
}

/**
 * Classifies a position in a generation that has no recorded fork. It is too old if it precedes all
 * recorded forks, because old forks are dropped. Otherwise it belongs to a timeline that was lost.
 */
function checkUnknown(position: Revision, { forks }: LogHistory): "too-old" | "history-forked" {
  const oldest = forks[0];
  return oldest !== undefined && position.generation > oldest.generation
    ? "history-forked"
    : "too-old";
}
