import { compareRevisions, type Revision } from "../../session/revision.js";
import type { RingEntry } from "./event-ring.js";
import type { TenantFilter } from "./tenant-filter.js";
import type { WatchCodec } from "./watch-codec.js";
import { FRAME_BYTES_MAX, FRAME_EVENTS_MAX } from "./watch-options.js";

/** A stretch of the log, encoded as one message. */
export interface EventFrame {
  /** Everything up to here is in the message or was filtered out. */
  readonly through: Revision;
  /** Undefined where the filter let no event through: nothing needs sending. */
  readonly bytes: Uint8Array | undefined;
  /** The number of events in the message. */
  readonly events: number;
}

/** A request of one watcher for its next stretch of the log. */
export interface FrameRequest {
  /** The last revision that the receiver has been told of. */
  readonly announced: Revision;
  /** The last revision that was looked at for it; at or after `announced`. */
  readonly scanned: Revision;
  readonly filter: TenantFilter;
}

/**
 * The answer to a frame request.
 *
 * - `idle`: nothing to look at yet.
 * - `frame`: the next stretch.
 * - `unread`: the cursor is before the ring and `readLog` comes first.
 * - `reset`: the position cannot be resumed; go on at `at`.
 */
export type FrameAnswer =
  | { readonly kind: "idle" }
  | { readonly kind: "frame"; readonly frame: EventFrame }
  | { readonly kind: "unread" }
  | {
      readonly kind: "reset";
      readonly at: Revision;
      readonly reason: "too-old" | "history-forked";
    };

/** The parts that a frame is made of. */
interface FrameSource {
  /** The last revision that the receiver has been told of; the range of the message starts here. */
  readonly announced: Revision;
  /** The events to take from, in the order of the log. */
  readonly entries: readonly RingEntry[];
  /** The revision up to which `entries` reach. */
  readonly through: Revision;
  readonly filter: TenantFilter;
}

/** Puts one message together, within the limits of events and bytes. */
export function assembleFrame(source: FrameSource, codec: WatchCodec): EventFrame {
  const chosen: Uint8Array[] = [];
  let bytes = 0;
  let covered = source.announced;
  for (const entry of source.entries) {
    if (source.filter.admits(entry)) {
      const full =
        chosen.length === FRAME_EVENTS_MAX ||
        (chosen.length > 0 && bytes + entry.bytes.length > FRAME_BYTES_MAX);
      if (full) {
        return frameOf(source.announced, covered, { chosen, codec });
      }
      chosen.push(entry.bytes);
      bytes += entry.bytes.length;
    }
    covered = entry.revision;
  }
  return frameOf(source.announced, source.through, { chosen, codec });
}

function frameOf(
  fromExclusive: Revision,
  through: Revision,
  { chosen, codec }: { readonly chosen: readonly Uint8Array[]; readonly codec: WatchCodec },
): EventFrame {
  return {
    through,
    events: chosen.length,
    bytes: chosen.length === 0 ? undefined : codec.batch({ fromExclusive, through }, chosen),
  };
}

/** A page of the log: its entries, and the stretch that they cover. */
export interface LogPage {
  readonly from: Revision;
  readonly through: Revision;
  readonly head: Revision;
  readonly verdict: "continue" | "too-old" | "history-forked";
  readonly entries: readonly RingEntry[];
}

/**
 * Finds the entries of `page` after `cursor`; undefined where the page says nothing
 * of that cursor. It is not enough that the cursor lies between two revisions of the
 * page: a cursor of a lost history may do so, and is no place on this one.
 */
export function entriesAfter(page: LogPage, cursor: Revision): readonly RingEntry[] | undefined {
  if (compareRevisions(page.from, cursor) === 0) {
    return page.entries;
  }
  const isWithin =
    page.verdict === "continue" &&
    compareRevisions(page.from, cursor) < 0 &&
    compareRevisions(cursor, page.through) < 0;
  if (!isWithin) {
    return undefined;
  }
  const index = page.entries.findIndex((entry) => compareRevisions(entry.revision, cursor) === 0);
  return index < 0 ? undefined : page.entries.slice(index + 1);
}
