import { PARTITION_COUNT } from "../../session/partition.ts";
import { compareRevisions } from "../../session/revision.ts";
import type { FrameRequest, FrameResult } from "../log/event-frame.ts";
import type { TenantFilter } from "../log/tenant-filter.ts";
import { FRAME_BYTES_MAX, FRAME_EVENTS_MAX } from "../log/watch-options.ts";
import {
  type BatchPart,
  type CursorChange,
  type FollowingCursor,
  hasJoined,
  joinTail,
  type PartitionCursor,
  positionOf,
  type RingView,
  type StreamMessage,
  type StreamState,
} from "./stream-state.ts";

/*
 * Chooses a stream's next message. It is a pure function of the stream's state, the in-memory log
 * tails and the current time.
 *
 * Clients rely on this order of messages:
 *
 * 1. Opened is the first message.
 * 2. GoAway takes priority over everything else.
 * 3. Reset must precede any other message about its partition, so it comes next.
 * 4. Progress precedes new events, or one busy partition would delay progress for the others.
 * 5. Events are taken from the partitions in round-robin order, so that a busy one does not hold up
 *    the rest. A message holds the events of as many partitions as fit (P-97).
 *
 * Every range starts at its cursor's `announced` revision. So a partition's ranges have no gaps
 * (I6), revisions only increase (I5), and nothing is sent twice (I7).
 *
 * The caller, `Watcher` or a test, first applies `changes` with `changeCursors`. For each changed
 * cursor that is `reading`, it starts a log read and calls `finishReading` when that ends. It
 * writes a message between `startWriting` and `finishWriting`.
 */

/** The members of `PartitionTail` that a stream needs. */
export interface TailView {
  readonly ring: RingView;
  /** Returns the next range of the log from memory. */
  frame(request: FrameRequest): FrameResult;
}

/**
 * The next step of a stream.
 *
 * - `say`: write this message.
 * - `wait`: there is nothing to send before `untilMs`, unless new events arrive.
 *
 * In both cases, `changes` lists the cursors to update.
 */
export type NextStep =
  | {
      readonly kind: "write";
      readonly message: StreamMessage;
      readonly changes: readonly CursorChange[];
    }
  | {
      readonly kind: "wait";
      readonly untilMs: number;
      readonly changes: readonly CursorChange[];
    };

const NO_CHANGES: readonly CursorChange[] = [];

/** Chooses the stream's next step. `tails` is indexed by partition. */
export function nextMessage(
  state: StreamState,
  tails: readonly TailView[],
  nowMs: number,
): NextStep {
  switch (state.phase.kind) {
    case "writing":
    case "closed":
      return { kind: "wait", untilMs: Infinity, changes: NO_CHANGES };
    case "opening":
      return send({ kind: "opened", position: positionOf(state.cursors, "announced") });
    case "ready": {
      const message =
        goaway(state) ??
        reset(state.cursors) ??
        (nowMs < state.progressAtMs ? undefined : progress(state.cursors));
      return message === undefined ? nextEvents(state, tails, nowMs) : send(message);
    }
  }
}

function send(message: StreamMessage): NextStep {
  return { kind: "write", message, changes: NO_CHANGES };
}

function goaway({ closePlan }: StreamState): StreamMessage | undefined {
  return closePlan.kind === "asking" ? { kind: "goaway", withinMs: closePlan.withinMs } : undefined;
}

/** Builds one Reset for all pending partitions that share the first one's reason. */
function reset(cursors: readonly PartitionCursor[]): StreamMessage | undefined {
  const first = cursors.find((cursor) => cursor.kind === "reset");
  if (first === undefined) {
    return undefined;
  }
  const { reason } = first;
  const at = cursors.flatMap((cursor) =>
    cursor.kind === "reset" && cursor.reason === reason ? [cursor.at] : [],
  );
  return { kind: "reset", at, reason };
}

function progress(cursors: readonly PartitionCursor[]): StreamMessage {
  return {
    kind: "progress",
    ranges: cursors
      .filter((cursor) => cursor.kind === "following" || cursor.kind === "reading")
      .map((cursor) => ({ fromExclusive: cursor.announced, through: cursor.scanned })),
  };
}

/** Collects events from the partitions in round-robin order until the message is full. */
function nextEvents(state: StreamState, tails: readonly TailView[], nowMs: number): NextStep {
  const changes: CursorChange[] = [];
  const parts: BatchPart[] = [];
  let events = 0;
  let bytes = 0;
  let readAtMs = Infinity;
  for (let offset = 0; offset < PARTITION_COUNT; offset += 1) {
    const partition = (state.nextPartition + offset) % PARTITION_COUNT;
    const cursor = state.cursors[partition];
    const tail = tails[partition];
    if (cursor === undefined || tail === undefined || canSkipScan(cursor, tail)) continue;
    const scan = scanPartition(cursor, tail, { filter: state.filter, nowMs });
    if (scan.cursor !== cursor) {
      changes.push({ partition, cursor: scan.cursor });
    }
    if (scan.batch !== undefined) {
      events += scan.batch.events;
      bytes += scan.batch.bytes.length;
      if (parts.length > 0 && (events > FRAME_EVENTS_MAX || bytes > FRAME_BYTES_MAX)) break;
      parts.push(scan.batch);
    }
    readAtMs = Math.min(readAtMs, scan.readAtMs ?? Infinity);
  }
  return parts.length > 0
    ? { kind: "write", message: { kind: "batch", parts }, changes }
    : afterScan(state, { changes, readAtMs, nowMs });
}

/** Chooses the step if there are no events. A changed cursor may still need a Reset or Progress. */
function afterScan(
  state: StreamState,
  found: {
    readonly changes: readonly CursorChange[];
    readonly readAtMs: number;
    readonly nowMs: number;
  },
): NextStep {
  const { changes } = found;
  if (changes.length > 0) {
    const cursors = [...state.cursors];
    for (const { partition, cursor } of changes) {
      cursors[partition] = cursor;
    }
    const message =
      reset(cursors) ?? (hasJoined(state.cursors, changes) ? progress(cursors) : undefined);
    if (message !== undefined) {
      return { kind: "write", message, changes };
    }
  }
  return { kind: "wait", untilMs: Math.min(state.progressAtMs, found.readAtMs), changes };
}

/** True if the partition needs no scan. Most partitions do not, so this check must be cheap. */
function canSkipScan(cursor: PartitionCursor, { ring }: TailView): boolean {
  switch (cursor.kind) {
    case "absent":
      return false;
    case "following":
      return ring === undefined || compareRevisions(cursor.scanned, ring.head) >= 0;
    case "reading":
    case "reset":
      return true;
  }
}

/** The result of scanning a partition: its cursor, and either events or a time to retry a read. */
interface PartitionScan {
  readonly cursor: PartitionCursor;
  readonly batch?: BatchPart;
  readonly readAtMs?: number;
}

interface ScanContext {
  readonly filter: TenantFilter;
  readonly nowMs: number;
}

function scanPartition(
  cursor: PartitionCursor,
  tail: TailView,
  context: ScanContext,
): PartitionScan {
  if (cursor.kind !== "absent") {
    return cursor.kind === "following" ? continueScan(cursor, tail, context) : { cursor };
  }
  const joined = joinTail(cursor, tail.ring, context.nowMs);
  return joined.kind === "following" ? continueScan(joined, tail, context) : { cursor: joined };
}

/** Advances past filtered-out events until there is something to send, read or wait for. */
function continueScan(
  cursor: FollowingCursor,
  tail: TailView,
  { filter, nowMs }: ScanContext,
): PartitionScan {
  const { announced, readAfterMs } = cursor;
  let at = cursor;
  for (;;) {
    const { scanned } = at;
    const result = tail.frame({ announced, scanned, filter });
    switch (result.kind) {
      case "idle":
        return { cursor: at };
      case "unread":
        return readAfterMs !== undefined && nowMs < readAfterMs
          ? { cursor: at, readAtMs: readAfterMs }
          : { cursor: { kind: "reading", announced, scanned } };
      case "reset":
        return { cursor: { kind: "reset", at: result.at, reason: result.reason } };
      case "frame": {
        const { bytes, through, events } = result.frame;
        if (bytes !== undefined) {
          return { cursor: at, batch: { through, bytes, events } };
        }
        at = { ...at, scanned: through };
      }
    }
  }
}
