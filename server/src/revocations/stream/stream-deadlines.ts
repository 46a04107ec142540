import { plannedEndMs, type StreamState } from "./stream-state.ts";
import type { CloseCause } from "./watcher-types.ts";

/*
 * Computes the deadlines at which a stream is closed or asked to reconnect, regardless of pending
 * messages. Like `next-message.ts`, this only reads the state.
 */

/** Returns the stream's earliest deadline, or Infinity if it has none. */
export function nextDeadlineMs(state: StreamState): number {
  const { closePlan } = state;
  return Math.min(
    closePlan.kind === "staying" ? closePlan.ageAtMs : closePlan.endsAtMs,
    slowAtMs(state),
    behindAtMs(state),
  );
}

/** Returns the close cause of an expired deadline, or `aged` if the client must reconnect. */
export function passedDeadline(state: StreamState, nowMs: number): CloseCause | "aged" | undefined {
  const { closePlan } = state;
  if (plannedEndMs(closePlan) <= nowMs) {
    return "drained";
  }
  if (slowAtMs(state) <= nowMs) {
    return "too-slow";
  }
  if (behindAtMs(state) <= nowMs) {
    return "behind";
  }
  return closePlan.kind === "staying" && closePlan.ageAtMs <= nowMs ? "aged" : undefined;
}

/** Returns the time at which the pending write will have been blocked for L. */
function slowAtMs({ phase, maxStalenessMs }: StreamState): number {
  return phase.kind === "writing" ? phase.sinceMs + maxStalenessMs : Infinity;
}

/** Returns the time at which the client will have been ahead of this authority instance for L. */
function behindAtMs({ cursors, maxStalenessMs }: StreamState): number {
  let sinceMs = Infinity;
  for (const cursor of cursors) {
    if (cursor.kind === "absent") {
      sinceMs = Math.min(sinceMs, cursor.aheadSinceMs ?? Infinity);
    }
  }
  return sinceMs + maxStalenessMs;
}
