import type { Clock } from "../../base/clock.ts";
import type { Revision } from "../../session/revision.ts";
import type { RingEntry } from "../log/event-ring.ts";
import type { PartitionTail } from "../log/partition-tail.ts";
import { collectWithTimeout, type RevocationHub } from "../log/revocation-hub.ts";
import type { TenantFilter } from "../log/tenant-filter.ts";
import type { EventRange } from "../log/watch-codec.ts";
import { PAST_EVENTS_MAX, SYNC_EVENTS_MAX } from "../log/watch-options.ts";

/*
 * Computes the events before a new client's floors (P-174). They come from the ring buffers, so
 * the store's load does not depend on the number of clients that start.
 */

interface PastRequest {
  /** The revisions to read back from, at most one per partition. */
  readonly floors: readonly Revision[];
  readonly filter: TenantFilter;
  /** The time before which no signed session in use was made, in ms. */
  readonly sinceMs: number;
  /** The longest wait for events that are not in memory yet, in ms. */
  readonly waitMaxMs: number;
}

/** Ranges that end at the requested revisions, and their encoded events. */
export interface PastEvents {
  readonly ranges: readonly EventRange[];
  readonly events: readonly Uint8Array[];
}

interface PastPage {
  readonly range: EventRange;
  readonly entries: readonly RingEntry[];
}

/** Adds the head of each partition that has neither a floor nor a position to the given floors. */
export function floorsOf(
  floors: readonly Revision[],
  position: ReadonlyMap<number, Revision>,
  heads: readonly Revision[],
): readonly Revision[] {
  const started = new Set([...position.keys(), ...floors.map(({ partition }) => partition)]);
  return [...floors, ...heads.filter(({ partition }) => !started.has(partition))];
}

/** Returns the next page of each partition. It omits a partition that cannot be read in time. */
export async function buildPastEvents(
  { hub, clock }: { readonly hub: Pick<RevocationHub, "tails">; readonly clock: Clock },
  request: PastRequest,
): Promise<PastEvents> {
  const results = await collectWithTimeout(
    request.floors.map(async (floor) => {
      const tail = hub.tails[floor.partition];
      await tail?.loadPast(request.sinceMs);
      return tail && pageBefore(floor, tail, request);
    }),
    { clock, timeoutMs: request.waitMaxMs },
  );
  const pages = request.floors.flatMap((_, index) => results.get(index) ?? []);
  return {
    ranges: pages.map(({ range }) => range),
    events: pages.flatMap(({ entries }) => entries.map(({ bytes }) => bytes)),
  };
}

function pageBefore(
  through: Revision,
  { ring }: PartitionTail,
  { floors, filter, sinceMs }: PastRequest,
): PastPage | undefined {
  if (ring?.hasReached(through) !== true) return undefined;
  const eventQuota = Math.floor(SYNC_EVENTS_MAX / floors.length);
  const entries: RingEntry[] = [];
  let { sequence } = through;
  while (sequence > ring.head.sequence - PAST_EVENTS_MAX && entries.length < eventQuota) {
    const entry = ring.at(sequence);
    if (entry === undefined || entry.atMs < sinceMs) break;
    if (filter.admits(entry)) entries.push(entry);
    sequence -= 1;
  }
  const range = { fromExclusive: { ...through, sequence }, through };
  return { range, entries: entries.toReversed() };
}
