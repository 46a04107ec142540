/*
 * Decides when one partition's log is pulled, and which pull serves a caller. Here, a caller is a
 * Sync or a new watch stream that waits for the current head.
 *
 * A pull reads the log at some moment after it starts. The rules are:
 *
 * 1. At most one pull is in flight.
 * 2. A caller is served by the first pull that starts after it asked. The pull in flight may have
 *    read the log earlier, and a Sync must not renew a lease with that result (I4).
 * 3. Pulls that only callers requested start at least `spacingMs` apart, so a thousand clients cost
 *    the store no more than one. A pull that the hub requests starts immediately and also serves
 *    waiting callers.
 * 4. A failed pull is not retried immediately, which avoids a busy loop if the store fails fast.
 *    Callers wait for the spacing, and updates wait for the hub's timer.
 * 5. The result of an abandoned pull is ignored, whenever it arrives.
 *
 * The queue is an immutable value, and `nextQueue` is a pure transition function. `Puller` adds the
 * promises, the timer and the clock. Pulls are numbered from 1 in start order, and a caller holds
 * the number of the pull that will serve it.
 */

/** The fields that all states except `stopped` have. */
interface PullHistory {
  /** The number of pulls started, and so the number of the last one. */
  readonly pulls: number;
  /** The start time of the last pull that served callers, in ms. */
  readonly lastCalledAtMs: number;
}

/**
 * The pull state of one partition.
 *
 * - `idle`: no pull is in flight or requested.
 * - `spacing`: callers are waiting, and their pull starts at `startsAtMs`.
 * - `pulling`: a pull is in flight. `hasCallers` means that callers wait for the next pull, and
 *   `isUpdateWanted` means that the next pull starts immediately.
 * - `stopped`: there will be no more pulls.
 */
export type PullQueue =
  | (PullHistory & { readonly kind: "idle" })
  | (PullHistory & { readonly kind: "spacing"; readonly startsAtMs: number })
  | Pulling
  | { readonly kind: "stopped" };

type Pulling = PullHistory & {
  readonly kind: "pulling";
  readonly startedAtMs: number;
  readonly hasCallers: boolean;
  readonly isUpdateWanted: boolean;
};

/**
 * The events that change the queue.
 *
 * - `request`: the hub wants a pull that starts after this event.
 * - `call`: a caller wants the head. It must get its pull number from `servingPull` first.
 * - `spaced`: the spacing timer has fired.
 * - `answered`: a pull succeeded. `hasMore` is true if the log has further events.
 * - `failed`: a pull failed or was abandoned.
 * - `stop`: the authority instance is shutting down.
 */
export type PullQueueEvent =
  | { readonly kind: "request" }
  | { readonly kind: "call" }
  | { readonly kind: "spaced" }
  | { readonly kind: "answered"; readonly pull: number; readonly hasMore: boolean }
  | { readonly kind: "failed"; readonly pull: number }
  | { readonly kind: "stop" };

/** The current time and the minimum interval between pulls that only callers requested, in ms. */
interface PullTiming {
  readonly nowMs: number;
  readonly spacingMs: number;
}

/** The queue before the first pull. */
export const NO_PULLS: PullQueue = { kind: "idle", pulls: 0, lastCalledAtMs: -Infinity };

/** Returns the number of the pull that would serve a new caller, or undefined after a stop. */
export function servingPull(queue: PullQueue): number | undefined {
  return queue.kind === "stopped" ? undefined : queue.pulls + 1;
}

/** Returns the number of the pull in flight. Results of all other pulls must be ignored. */
export function pullInFlight(queue: PullQueue): number | undefined {
  return queue.kind === "pulling" ? queue.pulls : undefined;
}

/** True if the pull in flight has been pending for at least `timeoutMs`. */
export function isStalled(queue: PullQueue, timeoutMs: number, nowMs: number): boolean {
  return queue.kind === "pulling" && nowMs - queue.startedAtMs >= timeoutMs;
}

/** Returns the queue after an event. If `pullInFlight` has a new number, start that pull. */
export function nextQueue(queue: PullQueue, event: PullQueueEvent, timing: PullTiming): PullQueue {
  if (queue.kind === "stopped" || event.kind === "stop") {
    return STOPPED;
  }
  switch (event.kind) {
    case "request":
      return queue.kind === "pulling"
        ? { ...queue, isUpdateWanted: true }
        : start(queue, queue.kind === "spacing", timing);
    case "call":
      return afterCall(queue, timing);
    case "spaced":
      return queue.kind === "spacing" && queue.startsAtMs <= timing.nowMs
        ? start(queue, true, timing)
        : queue;
    case "answered":
      return queue.kind === "pulling" && event.pull === queue.pulls
        ? afterResponse(queue, event.hasMore, timing)
        : queue;
    case "failed":
      return queue.kind === "pulling" && event.pull === queue.pulls
        ? afterPull(queue, timing)
        : queue;
  }
}

const STOPPED: PullQueue = { kind: "stopped" };

type Running = Exclude<PullQueue, { kind: "stopped" }>;

function afterCall(queue: Running, timing: PullTiming): PullQueue {
  switch (queue.kind) {
    case "idle":
      return startOrDefer(queue, timing);
    case "spacing":
      return queue;
    case "pulling":
      return { ...queue, hasCallers: true };
  }
}

function afterResponse(queue: Pulling, hasMore: boolean, timing: PullTiming): PullQueue {
  return queue.isUpdateWanted || hasMore
    ? start(queue, queue.hasCallers, timing)
    : afterPull(queue, timing);
}

/**
 * Returns the state after a pull if no immediate pull follows: waiting callers get a spaced one.
 */
function afterPull(queue: Pulling, timing: PullTiming): PullQueue {
  const { pulls, lastCalledAtMs } = queue;
  return queue.hasCallers ? startOrDefer(queue, timing) : { kind: "idle", pulls, lastCalledAtMs };
}

/** Starts a pull for waiting callers, or defers it until the spacing has elapsed. */
function startOrDefer({ pulls, lastCalledAtMs }: PullHistory, timing: PullTiming): PullQueue {
  const startsAtMs = lastCalledAtMs + timing.spacingMs;
  return startsAtMs <= timing.nowMs
    ? start({ pulls, lastCalledAtMs }, true, timing)
    : { kind: "spacing", pulls, lastCalledAtMs, startsAtMs };
}

function start(
  { pulls, lastCalledAtMs }: PullHistory,
  hasCallers: boolean,
  { nowMs }: PullTiming,
): PullQueue {
  return {
    kind: "pulling",
    pulls: pulls + 1,
    lastCalledAtMs: hasCallers ? nowMs : lastCalledAtMs,
    startedAtMs: nowMs,
    hasCallers: false,
    isUpdateWanted: false,
  };
}
