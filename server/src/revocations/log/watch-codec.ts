import type { RevocationEvent } from "../../session/event.ts";
import type { Revision } from "../../session/revision.ts";
import type { Coverage } from "./tenant-filter.ts";

/** A contiguous range of one partition's log. */
export interface EventRange {
  /** The range starts right after this revision. */
  readonly fromExclusive: Revision;
  /** The last revision in the range. It equals `fromExclusive` if the range is empty. */
  readonly through: Revision;
}

/** The reason for which a position could not be resumed. */
export type ResetReason = "too-old" | "history-forked";

/** The new revisions of partitions that were reset for the same reason. */
interface PositionReset {
  readonly at: readonly Revision[];
  readonly reason: ResetReason;
}

/** The content of the first message of a stream. */
interface Opening {
  readonly position: readonly Revision[];
  readonly deploymentId: string;
  readonly maxStalenessMs: number;
  readonly coverage?: Coverage;
}

/**
 * Encodes the messages of the watch stream. This folder is independent of the wire format, which
 * `rpc/wire/event-codec.ts` implements.
 */
export interface WatchCodec {
  /**
   * Encodes one event as a protobuf field, including its tag and length, so that frames can be
   * built by copying bytes.
   */
  encodeEvent(event: RevocationEvent): Uint8Array;
  /** Encodes a batch message from a range and events that `encodeEvent` has encoded. */
  batch(range: EventRange, events: readonly Uint8Array[]): Uint8Array;
  /** Merges the `batch` messages of different partitions into one message. */
  join(batches: readonly Uint8Array[]): Uint8Array;
  progress(ranges: readonly EventRange[]): Uint8Array;
  opened(opening: Opening): Uint8Array;
  reset(reset: PositionReset): Uint8Array;
  goaway(reconnectWithinMs: number): Uint8Array;
}
