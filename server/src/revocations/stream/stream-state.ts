import { PARTITION_COUNT } from "../../session/partition.ts";
import { compareRevisions, type Revision } from "../../session/revision.ts";
import type { EventRing } from "../log/event-ring.ts";
import type { TenantFilter } from "../log/tenant-filter.ts";
import type { EventRange, ResetReason } from "../log/watch-codec.ts";
import type { CloseCause } from "./watcher-types.ts";

/*
 * The server-side state of one stream, and its transitions.
 *
 * The state is plain data without timers, promises or sockets, and the current time is always
 * passed in. These functions mutate it in place, because thousands of streams process every event,
 * and copying each state would cost more than the message. `next-message.ts` and
 * `stream-deadlines.ts` only read it.
 *
 * `Watcher` drives all three modules and adds the clock, the transport and the store. A test that
 * simulates a stream calls the same functions in the same order.
 */

/**
 * A stream's cursor in one partition.
 *
 * - `absent`: the stream does not follow the partition yet. It joins at the client's revision,
 *   `clientRevision`, once the tail has reached it. Without one, it joins at the tail's head once
 *   that is known. `aheadSinceMs` is when the client was first found to be ahead of the tail.
 * - `following`: the client has been sent everything up to `announced`, and the log has been
 *   scanned up to `scanned`. They differ if events were filtered out, and the range of the next
 *   batch or Progress covers the difference. After a failed log read, `readAfterMs` is the earliest
 *   time for a retry.
 * - `reading`: like `following`, but the events after `scanned` are no longer in the ring buffer
 *   and are being read from the store.
 * - `reset`: the cursor cannot be resumed and continues at `at` once the client has been notified.
 */
export type PartitionCursor = AbsentCursor | FollowingCursor | ReadingCursor | ResetCursor;

/** The cursor of a partition that the stream has not joined yet. */
interface AbsentCursor {
  readonly kind: "absent";
  readonly clientRevision: Revision | undefined;
  readonly aheadSinceMs: number | undefined;
}

/** The cursor of a partition that the stream follows. */
export interface FollowingCursor {
  readonly kind: "following";
  readonly announced: Revision;
  readonly scanned: Revision;
  readonly readAfterMs: number | undefined;
}

/** The cursor of a followed partition that is waiting for a log read. */
interface ReadingCursor {
  readonly kind: "reading";
  readonly announced: Revision;
  readonly scanned: Revision;
}

/** The cursor of a partition for which a Reset still has to be sent. */
interface ResetCursor {
  readonly kind: "reset";
  readonly at: Revision;
  readonly reason: ResetReason;
}

/**
 * The phase of a stream. At most one message is in flight.
 *
 * - `opening`: Opened has not been sent yet.
 * - `ready`: the transport has accepted all messages so far.
 * - `writing`: `message` has been waiting for the transport since `sinceMs`.
 * - `closed`: nothing more will be sent.
 */
type StreamPhase =
  | { readonly kind: "opening" }
  | { readonly kind: "ready" }
  | { readonly kind: "writing"; readonly sinceMs: number; readonly message: StreamMessage }
  | { readonly kind: "closed"; readonly cause: CloseCause };

/**
 * A stream's progress towards a graceful close.
 *
 * - `staying`: no close is planned. The client will be asked to reconnect at `ageAtMs`.
 * - `asking`: a GoAway with `withinMs` still has to be sent. The stream closes at `endsAtMs`.
 * - `leaving`: the GoAway has been sent. The stream closes at `endsAtMs`.
 */
type ClosePlan =
  | { readonly kind: "staying"; readonly ageAtMs: number }
  | { readonly kind: "asking"; readonly withinMs: number; readonly endsAtMs: number }
  | { readonly kind: "leaving"; readonly endsAtMs: number };

/** The state of one stream. Times are in ms on the monotonic clock. */
export interface StreamState {
  readonly filter: TenantFilter;
  /** The staleness bound L in ms. */
  readonly maxStalenessMs: number;
  /** The time between routine Progress messages, in ms. */
  readonly progressIntervalMs: number;
  /** The cursors, indexed by partition. */
  readonly cursors: PartitionCursor[];
  phase: StreamPhase;
  closePlan: ClosePlan;
  /** The time at which the next Progress message is due. */
  progressAtMs: number;
  /** The partition to scan first for new events. */
  nextPartition: number;
}

/** A partition whose cursor has to be replaced. */
export interface CursorChange {
  readonly partition: number;
  readonly cursor: PartitionCursor;
}

/** A partition's ring buffer of recent events, or undefined before the first pull. */
export type RingView = Pick<EventRing, "head" | "locate"> | undefined;

// The retry delay after a failed log read.
const READ_RETRY_MS = 100;

// Proxies commonly close a stream after 30 or 60 s without a message.
const SPARSE_PROGRESS_MS = 20_000;

/** Creates the state of a stream that follows no partition yet. */
export function createStreamState(start: {
  readonly filter: TenantFilter;
  readonly position: ReadonlyMap<number, Revision>;
  readonly maxStalenessMs: number;
  readonly hasSparseProgress?: boolean | undefined;
  /** The time at which the client will be asked to reconnect. */
  readonly ageAtMs: number;
}): StreamState {
  return {
    filter: start.filter,
    maxStalenessMs: start.maxStalenessMs,
    // Use L/4, to leave a margin for late timers within the promised Progress interval of L/3.
    progressIntervalMs:
      start.hasSparseProgress === true ? SPARSE_PROGRESS_MS : start.maxStalenessMs / 4,
    cursors: Array.from({ length: PARTITION_COUNT }, (_, partition) => ({
      kind: "absent",
      clientRevision: start.position.get(partition),
      aheadSinceMs: undefined,
    })),
    phase: { kind: "opening" },
    closePlan: { kind: "staying", ageAtMs: start.ageAtMs },
    progressAtMs: Infinity,
    nextPartition: 0,
  };
}

/** Returns the last revision that was announced, or scanned, in each followed partition. */
export function positionOf(
  cursors: readonly PartitionCursor[],
  progress: "announced" | "scanned",
): readonly Revision[] {
  return cursors.flatMap((cursor) => {
    switch (cursor.kind) {
      case "absent":
        return [];
      case "reset":
        return [cursor.at];
      case "following":
      case "reading":
        return [cursor[progress]];
    }
  });
}

/** Starts following a partition if its tail has reached the client's revision. */
export function joinTail(
  cursor: AbsentCursor,
  ring: RingView,
  nowMs: number,
): AbsentCursor | FollowingCursor {
  if (ring === undefined) {
    return cursor;
  }
  const at = cursor.clientRevision ?? ring.head;
  if (ring.locate(at) === "after") {
    return cursor.aheadSinceMs === undefined ? { ...cursor, aheadSinceMs: nowMs } : cursor;
  }
  return { kind: "following", announced: at, scanned: at, readAfterMs: undefined };
}

/** Applies cursor changes. Joining a partition makes a Progress message due immediately. */
export function changeCursors(
  state: StreamState,
  changes: readonly CursorChange[],
  nowMs: number,
): void {
  if (hasJoined(state.cursors, changes)) {
    state.progressAtMs = Math.min(state.progressAtMs, nowMs);
  }
  for (const { partition, cursor } of changes) {
    state.cursors[partition] = cursor;
  }
}

/** True if any of the changes joins a new partition. */
export function hasJoined(
  cursors: readonly PartitionCursor[],
  changes: readonly CursorChange[],
): boolean {
  return changes.some(
    ({ partition, cursor }) => cursors[partition]?.kind === "absent" && cursor.kind !== "absent",
  );
}

/** Joins the partitions whose heads were read in time for Opened. The others join later. */
export function joinAtStart(
  state: StreamState,
  rings: ReadonlyMap<number, RingView>,
  nowMs: number,
): void {
  for (const [partition, ring] of rings) {
    const cursor = state.cursors[partition];
    if (cursor?.kind === "absent") {
      state.cursors[partition] = joinTail(cursor, ring, nowMs);
    }
  }
  postponeProgress(state, nowMs);
}

/** Records that a message has been passed to the transport. */
export function startWriting(state: StreamState, message: StreamMessage, nowMs: number): void {
  state.phase = { kind: "writing", sinceMs: nowMs, message };
}

/** Records that the transport has accepted the pending message, and advances the cursors. */
export function finishWriting(state: StreamState, nowMs: number): void {
  const { phase } = state;
  if (phase.kind !== "writing") {
    return;
  }
  state.phase = READY;
  const { message } = phase;
  switch (message.kind) {
    case "opened":
      return;
    case "batch":
      for (const { through } of message.parts) {
        markAnnounced(state, through);
        state.nextPartition = (through.partition + 1) % PARTITION_COUNT;
      }
      return;
    case "progress":
      for (const { through } of message.ranges) {
        markAnnounced(state, through);
      }
      postponeProgress(state, nowMs);
      return;
    case "reset":
      for (const at of message.at) {
        markAnnounced(state, at);
      }
      return;
    case "goaway":
      if (state.closePlan.kind === "asking") {
        state.closePlan = { kind: "leaving", endsAtMs: state.closePlan.endsAtMs };
      }
  }
}

/** Records that a log read has ended. If it failed, the next read is delayed. */
export function finishReading(
  state: StreamState,
  partition: number,
  failedAtMs: number | undefined,
): void {
  const cursor = state.cursors[partition];
  if (cursor?.kind === "reading") {
    const { announced, scanned } = cursor;
    const readAfterMs = failedAtMs === undefined ? undefined : failedAtMs + READ_RETRY_MS;
    state.cursors[partition] = { kind: "following", announced, scanned, readAfterMs };
  }
}

/**
 * Schedules a GoAway and the close of the stream in `withinMs`. Returns false if the stream is
 * already closed or will close sooner.
 */
export function requestReconnect(state: StreamState, withinMs: number, nowMs: number): boolean {
  const endsAtMs = nowMs + withinMs;
  if (state.phase.kind === "closed" || endsAtMs >= plannedEndMs(state.closePlan)) {
    return false;
  }
  state.closePlan = { kind: "asking", withinMs, endsAtMs };
  return true;
}

/** Closes the stream. Returns false if it was already closed, and keeps the first cause. */
export function closeStream(state: StreamState, cause: CloseCause): boolean {
  if (state.phase.kind === "closed") {
    return false;
  }
  state.phase = { kind: "closed", cause };
  return true;
}

/** Returns the time of the stream's planned close, or Infinity if none is planned. */
export function plannedEndMs(closePlan: ClosePlan): number {
  return closePlan.kind === "staying" ? Infinity : closePlan.endsAtMs;
}

const READY: StreamPhase = { kind: "ready" };

function postponeProgress(state: StreamState, nowMs: number): void {
  state.progressAtMs = nowMs + state.progressIntervalMs;
}

/** Moves both `announced` and `scanned` of a partition's cursor to `through`. */
function markAnnounced(state: StreamState, through: Revision): void {
  const cursor = state.cursors[through.partition];
  // A new cursor would live until the next Progress message, which makes it costly to collect.
  const isUnchanged =
    cursor?.kind === "following" &&
    compareRevisions(cursor.announced, through) === 0 &&
    compareRevisions(cursor.scanned, through) === 0;
  if (isUnchanged) return;
  state.cursors[through.partition] =
    cursor?.kind === "reading"
      ? { kind: "reading", announced: through, scanned: through }
      : {
          kind: "following",
          announced: through,
          scanned: through,
          readAfterMs: cursor?.kind === "following" ? cursor.readAfterMs : undefined,
        };
}

/**
 * One message of a stream, before it is encoded.
 *
 * - `opened`: the first message, with the revisions at which the stream starts.
 * - `batch`: the next events of one or more partitions. They are already encoded, once for all
 *   streams at the same revision.
 * - `progress`: for each partition, a range that has no events for this client.
 * - `reset`: partitions that could not be resumed, all for one reason. They continue at `at`.
 * - `goaway`: asks the client to open a new stream within `withinMs`.
 */
export type StreamMessage =
  | { readonly kind: "opened"; readonly position: readonly Revision[] }
  | { readonly kind: "batch"; readonly parts: readonly BatchPart[] }
  | { readonly kind: "progress"; readonly ranges: readonly EventRange[] }
  | { readonly kind: "reset"; readonly at: readonly Revision[]; readonly reason: ResetReason }
  | { readonly kind: "goaway"; readonly withinMs: number };

/** Events of one partition, with the range that they cover. */
export interface BatchPart {
  readonly through: Revision;
  readonly bytes: Uint8Array;
  /** The number of events. */
  readonly events: number;
}
