import { unpooled } from "../../base/unpooled.ts";
import { compareRevisions, type Revision } from "../../session/revision.ts";
import type { RingEntry } from "./event-ring.ts";
import type { TenantFilter } from "./tenant-filter.ts";
import type { WatchCodec } from "./watch-codec.ts";
import { FRAME_BYTES_MAX, FRAME_EVENTS_MAX } from "./watch-options.ts";

/** A range of the log, encoded as one message. */
export interface EventFrame {
  /** Every event up to this revision is either in the message or was filtered out. */
  readonly through: Revision;
  /** Undefined if all events were filtered out, so that there is nothing to send. */
  readonly bytes: Uint8Array | undefined;
  readonly events: number;
}

/** A watcher's request for its next range of the log. */
export interface FrameRequest {
  /** The last revision sent to the client. */
  readonly announced: Revision;
  /** The last revision scanned for the client. It is never before `announced`. */
  readonly scanned: Revision;
  readonly filter: TenantFilter;
}

/**
 * The result of a frame request.
 *
 * - `idle`: there are no new events.
 * - `frame`: the next range of events.
 * - `unread`: the cursor is older than the ring buffer, so `reader.read` must be called first.
 * - `reset`: the cursor cannot be resumed and must continue at `at`.
 */
export type FrameResult =
  | { readonly kind: "idle" }
  | { readonly kind: "frame"; readonly frame: EventFrame }
  | { readonly kind: "unread" }
  | {
      readonly kind: "reset";
      readonly at: Revision;
      readonly reason: "too-old" | "history-forked";
    };

interface FrameSource {
  /** The last revision sent to the client, after which the message's range starts. */
  readonly announced: Revision;
  /** The candidate events, in log order. */
  readonly entries: readonly RingEntry[];
  /** The end of the range that `entries` covers. */
  readonly through: Revision;
  readonly filter: TenantFilter;
}

/** Builds one message within the limits on events and bytes. */
export function assembleFrame(source: FrameSource, codec: WatchCodec): EventFrame {
  const events: Uint8Array[] = [];
  let bytes = 0;
  let coveredThrough = source.announced;
  for (const entry of source.entries) {
    if (source.filter.admits(entry)) {
      const isFull =
        events.length === FRAME_EVENTS_MAX ||
        (events.length > 0 && bytes + entry.bytes.length > FRAME_BYTES_MAX);
      if (isFull) {
        return frameOf(source.announced, coveredThrough, { events, codec });
      }
      events.push(entry.bytes);
      bytes += entry.bytes.length;
    }
    coveredThrough = entry.revision;
  }
  return frameOf(source.announced, source.through, { events, codec });
}

function frameOf(
  fromExclusive: Revision,
  through: Revision,
  { events, codec }: { readonly events: readonly Uint8Array[]; readonly codec: WatchCodec },
): EventFrame {
  if (events.length === 0) return { through, events: 0, bytes: undefined };
  // `FrameCache` retains the frame until later events replace it.
  const bytes = unpooled(codec.batch({ fromExclusive, through }, events));
  return { through, events: events.length, bytes };
}

/** A page of the log: its entries and the range that they cover. */
export interface LogPage {
  readonly from: Revision;
  readonly through: Revision;
  readonly head: Revision;
  readonly verdict: "continue" | "too-old" | "history-forked";
  readonly entries: readonly RingEntry[];
}

/**
 * Returns the entries of `page` after `cursor`, or undefined if the page does not cover the cursor.
 * The cursor must equal a revision in the page. Lying between two revisions is not enough, because
 * a cursor from writes that were lost in a failover can do so too.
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
