import { PARTITION_COUNT } from "../../session/partition.js";
import type { Revision } from "../../session/revision.js";
import type { EventRing } from "../tail/event-ring.js";
import type { TenantFilter } from "../tail/tenant-filter.js";
import type { ResetReason } from "../tail/watch-codec.js";
import type { StreamMessage } from "./stream-message.js";
import type { CloseCause } from "./watcher-state.js";

/*
 * The record that a replica keeps of one stream, and each change that it goes through.
 *
 * It is plain data without a timer, a promise or a socket, and every instant is passed in. The
 * functions here change it in place: thousands of streams hear of every event, and a copy for
 * each would cost more than the message. `next-message.ts` and `stream-deadlines.ts` only read it.
 *
 * All three are driven by `Watcher`, which adds the clock, the transport and the store. A test
 * that plays a stream without them calls the same functions in the same order.
 */

/**
 * The place of a stream in one partition.
 *
 * - `absent`: the partition is not followed yet. It is joined at `named` once the tail has
 *   reached that, or, where nothing was named, at the head of the tail once there is one. The
 *   client has been ahead of the tail since `aheadSinceMs`.
 * - `following`: the client has been told everything up to `announced`, and the log was looked at
 *   up to `scanned`. They differ where events were filtered out; the range of the next batch or
 *   Progress covers the difference. A read of the log failed where `readAfterMs` is given, and
 *   there is no other before that instant.
 * - `reading`: the same, but the events after `scanned` have left the ring and are being read
 *   from the log.
 * - `reset`: it cannot be resumed and goes on at `at`. The client has to be told first.
 */
export type PartitionCursor = AbsentCursor | FollowingCursor | ReadingCursor | ResetCursor;

/** A partition that is not followed yet. */
interface AbsentCursor {
  readonly kind: "absent";
  readonly named: Revision | undefined;
  readonly aheadSinceMs: number | undefined;
}

/** A partition that is followed. */
export interface FollowingCursor {
  readonly kind: "following";
  readonly announced: Revision;
  readonly scanned: Revision;
  readonly readAfterMs: number | undefined;
}

/** A partition that is followed, and waits for a read of the log. */
interface ReadingCursor {
  readonly kind: "reading";
  readonly announced: Revision;
  readonly scanned: Revision;
}

/** A partition that goes on elsewhere, of which the client has not been told. */
interface ResetCursor {
  readonly kind: "reset";
  readonly at: Revision;
  readonly reason: ResetReason;
}

/**
 * The phase of a stream. There is at most one message under way.
 *
 * - `opening`: Opened is still to be said.
 * - `ready`: the transport has taken everything that was said.
 * - `writing`: the transport has not taken `message` since `sinceMs`.
 * - `closed`: nothing more is said.
 */
type StreamPhase =
  | { readonly kind: "opening" }
  | { readonly kind: "ready" }
  | { readonly kind: "writing"; readonly sinceMs: number; readonly message: StreamMessage }
  | { readonly kind: "closed"; readonly cause: CloseCause };

/**
 * The way of a stream towards its planned end.
 *
 * - `staying`: the client is asked to reconnect at `ageAtMs`.
 * - `asking`: the client has to be told to reconnect within `withinMs`.
 * - `leaving`: it was told; the stream ends at `endsAtMs`, as it does while asking.
 */
type Departure =
  | { readonly kind: "staying"; readonly ageAtMs: number }
  | { readonly kind: "asking"; readonly withinMs: number; readonly endsAtMs: number }
  | { readonly kind: "leaving"; readonly endsAtMs: number };

/** One stream, as plain data. Instants are of the monotonic clock, in ms. */
export interface StreamState {
  readonly filter: TenantFilter;
  /** The staleness bound L in ms. */
  readonly maxStalenessMs: number;
  /** One for each partition, by its number. */
  readonly cursors: PartitionCursor[];
  phase: StreamPhase;
  departure: Departure;
  /** The instant from which Progress is due. */
  progressAtMs: number;
  /** The partition that is looked at first for new events. */
  turn: number;
}

/** A partition whose cursor has to be replaced. */
export interface CursorChange {
  readonly partition: number;
  readonly cursor: PartitionCursor;
}

/** The events of one partition that are in memory, or undefined before the first pull. */
export type RingView = Pick<EventRing, "head" | "locate"> | undefined;

// After a read of the log failed. As long as the timer of the tail: sooner is no use.
const READ_RETRY_MS = 100;

/** Creates the state of a stream that follows no partition yet. */
export function createStreamState(start: {
  readonly filter: TenantFilter;
  readonly position: ReadonlyMap<number, Revision>;
  readonly maxStalenessMs: number;
  /** The instant at which the client is asked to reconnect. */
  readonly ageAtMs: number;
}): StreamState {
  return {
    filter: start.filter,
    maxStalenessMs: start.maxStalenessMs,
    cursors: Array.from({ length: PARTITION_COUNT }, (_, partition) => ({
      kind: "absent",
      named: start.position.get(partition),
      aheadSinceMs: undefined,
    })),
    phase: { kind: "opening" },
    departure: { kind: "staying", ageAtMs: start.ageAtMs },
    progressAtMs: Infinity,
    turn: 0,
  };
}

/** Lists the places that the client has been told, for each partition it follows. */
export function announcedPosition(cursors: readonly PartitionCursor[]): readonly Revision[] {
  return cursors.flatMap((cursor) => {
    switch (cursor.kind) {
      case "absent":
        return [];
      case "reset":
        return [cursor.at];
      case "following":
      case "reading":
        return [cursor.announced];
    }
  });
}

/** Follows the partition from now on if its tail has reached the place where it is joined. */
export function joinTail(
  cursor: AbsentCursor,
  ring: RingView,
  nowMs: number,
): AbsentCursor | FollowingCursor {
  if (ring === undefined) {
    return cursor;
  }
  const at = cursor.named ?? ring.head;
  if (ring.locate(at) === "after") {
    return cursor.aheadSinceMs === undefined ? { ...cursor, aheadSinceMs: nowMs } : cursor;
  }
  return { kind: "following", announced: at, scanned: at, readAfterMs: undefined };
}

/** Replaces cursors. A partition that was joined makes Progress due at once. */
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

/** True if a change makes the stream follow a partition that it did not follow. */
export function hasJoined(
  cursors: readonly PartitionCursor[],
  changes: readonly CursorChange[],
): boolean {
  return changes.some(
    ({ partition, cursor }) => cursors[partition]?.kind === "absent" && cursor.kind !== "absent",
  );
}

/** Joins the partitions whose heads were read for Opened. The others are joined on the way. */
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
  putOffProgress(state, nowMs);
}

/** Hands the message to the transport. */
export function startWriting(state: StreamState, message: StreamMessage, nowMs: number): void {
  state.phase = { kind: "writing", sinceMs: nowMs, message };
}

/** Notes that the transport has taken the message under way: the client has been told. */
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
        state.turn = (through.partition + 1) % PARTITION_COUNT;
      }
      return;
    case "progress":
      for (const { through } of message.ranges) {
        markAnnounced(state, through);
      }
      putOffProgress(state, nowMs);
      return;
    case "reset":
      for (const at of message.at) {
        markAnnounced(state, at);
      }
      return;
    case "goaway":
      if (state.departure.kind === "asking") {
        state.departure = { kind: "leaving", endsAtMs: state.departure.endsAtMs };
      }
  }
}

/** Notes the end of a read of the log. After one that failed the next has to wait. */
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
 * Plans the end of the stream in `withinMs`, of which the client has to be told. False if it
 * is closed or ends sooner anyway.
 */
export function askToReconnect(state: StreamState, withinMs: number, nowMs: number): boolean {
  const endsAtMs = nowMs + withinMs;
  if (state.phase.kind === "closed" || endsAtMs >= plannedEndMs(state.departure)) {
    return false;
  }
  state.departure = { kind: "asking", withinMs, endsAtMs };
  return true;
}

/** Closes the stream. False if it was closed before: only the first cause counts. */
export function closeStream(state: StreamState, cause: CloseCause): boolean {
  if (state.phase.kind === "closed") {
    return false;
  }
  state.phase = { kind: "closed", cause };
  return true;
}

/** The instant at which the stream ends; Infinity where none is planned. */
export function plannedEndMs(departure: Departure): number {
  return departure.kind === "staying" ? Infinity : departure.endsAtMs;
}

const READY: StreamPhase = { kind: "ready" };

// A quarter of L, so that Progress comes at least every L/3 however late a timer runs.
function putOffProgress(state: StreamState, nowMs: number): void {
  state.progressAtMs = nowMs + state.maxStalenessMs / 4;
}

/** The client has been told everything up to `through`, and nothing after it was looked at. */
function markAnnounced(state: StreamState, through: Revision): void {
  const cursor = state.cursors[through.partition];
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
