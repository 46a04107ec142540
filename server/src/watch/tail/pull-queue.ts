/*
 * Decides when the log of one partition is pulled, and which pull answers a caller.
 *
 * A pull reads the log at some moment after it started. So the rules are:
 *
 * 1. There is never more than one pull under way.
 * 2. A caller that wants the head of the log, for a Sync, is answered by the first pull that
 *    starts after it asked. The answer under way may have been read before that, and a Sync that
 *    took it would renew a lease with it (I4).
 * 3. Pulls that only callers ask for start at least a spacing apart, so a thousand clients cost
 *    the store what one does. Whoever wants an update has its pull at once, and callers share it.
 * 4. After a pull that failed nobody has the next at once: a store that fails at once must not be
 *    asked at once. Callers wait for the spacing, updates for the timer of the hub.
 * 5. A pull that was given up answers nobody, however late its answer comes.
 *
 * The queue is a value, and `nextQueue` a pure function to the next one. It holds no promise, no
 * timer and no clock; `Puller` adds these. Pulls are numbered from 1 in the order of their starts,
 * and a caller holds the number of the pull that answers it.
 */

/** The part of the queue that lasts until it is stopped. */
interface Started {
  /** The number of pulls started, and so the number of the last one. */
  readonly pulls: number;
  /** The instant when the last pull with callers started, in ms. */
  readonly lastCalledAtMs: number;
}

/**
 * The pulls of one partition.
 *
 * - `idle`: no pull is under way, and none is wanted.
 * - `spacing`: callers wait, and the pull that answers them starts at `startsAtMs`.
 * - `pulling`: a pull is under way. The next one has callers if `isCalled`, and starts at once
 *   if `isUpdateWanted`.
 * - `stopped`: there are no more pulls.
 */
export type PullQueue =
  | (Started & { readonly kind: "idle" })
  | (Started & { readonly kind: "spacing"; readonly startsAtMs: number })
  | Pulling
  | { readonly kind: "stopped" };

type Pulling = Started & {
  readonly kind: "pulling";
  readonly startedAtMs: number;
  readonly isCalled: boolean;
  readonly isUpdateWanted: boolean;
};

/**
 * Everything that can happen to the queue.
 *
 * - `request`: the hub wants a pull that starts after this event.
 * - `call`: a caller wants the head. Its pull is `answeringPull`, asked before this happens.
 * - `spaced`: the timer of the spacing has run.
 * - `answered`: this pull was answered. `hasMore`: the log goes on after what it brought.
 * - `failed`: this pull failed or was given up.
 * - `stop`: the replica shuts down.
 */
export type PullQueueEvent =
  | { readonly kind: "request" }
  | { readonly kind: "call" }
  | { readonly kind: "spaced" }
  | { readonly kind: "answered"; readonly pull: number; readonly hasMore: boolean }
  | { readonly kind: "failed"; readonly pull: number }
  | { readonly kind: "stop" };

/** The instant, and the least time between two pulls that only callers ask for. Both in ms. */
interface PullTiming {
  readonly nowMs: number;
  readonly spacingMs: number;
}

/** The queue before the first pull. */
export const NO_PULLS: PullQueue = { kind: "idle", pulls: 0, lastCalledAtMs: -Infinity };

/** The number of the pull that answers a caller who asks now; undefined once it is stopped. */
export function answeringPull(queue: PullQueue): number | undefined {
  return queue.kind === "stopped" ? undefined : queue.pulls + 1;
}

/** The number of the pull under way. Only its answer counts: any other pull was given up. */
export function pullUnderWay(queue: PullQueue): number | undefined {
  return queue.kind === "pulling" ? queue.pulls : undefined;
}

/** True if the pull under way has been silent for that long. */
export function isSilent(queue: PullQueue, silentMs: number, nowMs: number): boolean {
  return queue.kind === "pulling" && nowMs - queue.startedAtMs >= silentMs;
}

/** Returns the queue after the event. A number of `pullUnderWay` that is new is a pull to start. */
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
        ? afterAnswer(queue, event.hasMore, timing)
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
      return space(queue, timing);
    case "spacing":
      return queue;
    case "pulling":
      return { ...queue, isCalled: true };
  }
}

function afterAnswer(queue: Pulling, hasMore: boolean, timing: PullTiming): PullQueue {
  return queue.isUpdateWanted || hasMore
    ? start(queue, queue.isCalled, timing)
    : afterPull(queue, timing);
}

/** The queue where only callers may have asked for another pull. */
function afterPull(queue: Pulling, timing: PullTiming): PullQueue {
  const { pulls, lastCalledAtMs } = queue;
  return queue.isCalled ? space(queue, timing) : { kind: "idle", pulls, lastCalledAtMs };
}

/** Starts the pull of callers, or puts it off until the spacing is over. */
function space({ pulls, lastCalledAtMs }: Started, timing: PullTiming): PullQueue {
  const startsAtMs = lastCalledAtMs + timing.spacingMs;
  return startsAtMs <= timing.nowMs
    ? start({ pulls, lastCalledAtMs }, true, timing)
    : { kind: "spacing", pulls, lastCalledAtMs, startsAtMs };
}

function start(
  { pulls, lastCalledAtMs }: Started,
  isCalled: boolean,
  { nowMs }: PullTiming,
): PullQueue {
  return {
    kind: "pulling",
    pulls: pulls + 1,
    lastCalledAtMs: isCalled ? nowMs : lastCalledAtMs,
    startedAtMs: nowMs,
    isCalled: false,
    isUpdateWanted: false,
  };
}
