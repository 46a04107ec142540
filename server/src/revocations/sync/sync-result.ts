import type { Clock } from "../../base/clock.js";
import { compareRevisions, laterRevision, type Revision } from "../../session/revision.js";
import { StoreUnavailableError } from "../../store/store-error.js";
import { entriesAfter } from "../log/event-frame.js";
import type { RingEntry } from "../log/event-ring.js";
import type { PartitionTail } from "../log/partition-tail.js";
import { collectWithTimeout, type RevocationHub } from "../log/revocation-hub.js";
import type { TenantFilter } from "../log/tenant-filter.js";
import type { EventRange, ResetReason } from "../log/watch-codec.js";
import { SYNC_EVENTS_MAX } from "../log/watch-options.js";

/*
 * Computes the response to a Sync: the events that the client lacks, and each partition's head.
 *
 * The response renews a lease, so it must be correct, whereas the watch stream only has to be fast.
 * Every head in it comes from a pull that started after the request arrived, and the ranges state
 * exactly which revisions the events cover. A partition that cannot be read is omitted, so only
 * that partition's lease expires. A partition in which the client is ahead of this authority
 * instance is also omitted, because the instance can confirm nothing about it.
 */

// The maximum number of 256-event pages read per partition and Sync: enough to fill a response.
const SYNC_PAGES_MAX = 4;
// A Sync scans the whole ring buffer, whatever its capacity.
const SYNC_SCAN_MAX = Number.MAX_SAFE_INTEGER;

/** A validated Sync request: the caller, its log position and its tenant filter. */
interface SyncRequest {
  readonly identity: { readonly caller: string };
  readonly position: ReadonlyMap<number, Revision>;
  readonly filter: TenantFilter;
}

interface SyncContext {
  readonly hub: Pick<RevocationHub, "tails" | "counters">;
  readonly clock: Clock;
  /** The staleness bound L in ms. A partition that takes longer than L/6 is omitted. */
  readonly maxStalenessMs: number;
}

/** The response to a Sync, before it is encoded. */
export interface SyncResult {
  readonly ranges: readonly EventRange[];
  /** The events, encoded by `WatchCodec.encodeEvent`. */
  readonly events: readonly Uint8Array[];
  readonly heads: readonly Revision[];
  readonly resets: ReadonlyMap<ResetReason, readonly Revision[]>;
}

interface PartitionResult {
  readonly head: Revision;
  readonly from: Revision;
  readonly through: Revision;
  /** The events in the range that pass the filter, before the response limit is applied. */
  readonly entries: readonly RingEntry[];
  readonly reset: ResetReason | undefined;
}

/**
 * Computes the response to a Sync. Rejects with `StoreUnavailableError` if no partition responds in
 * time.
 */
export async function buildSyncResult(
  { hub, clock, maxStalenessMs }: SyncContext,
  request: SyncRequest,
): Promise<SyncResult> {
  const results = await collectWithTimeout(
    hub.tails.map(async (tail) => await syncPartition(tail, request)),
    { clock, timeoutMs: maxStalenessMs / 6 },
  );
  if (results.size === 0) {
    throw new StoreUnavailableError(
      "Cannot serve the Sync: no partition could be read in time",
      "no",
    );
  }
  // Use partition order rather than arrival order, so that the response is deterministic.
  const inOrder = hub.tails.map((_, index) => results.get(index));
  const result = mergePartitions(inOrder.filter((each) => each !== undefined));
  for (const [reason, at] of result.resets) {
    hub.counters.resets[reason] += at.length;
  }
  return result;
}

async function syncPartition(
  tail: PartitionTail,
  { identity, position, filter }: SyncRequest,
): Promise<PartitionResult | undefined> {
  const head = await tail.freshHead();
  const from = position.get(tail.partition);
  if (from === undefined) {
    return { head, from: head, through: head, entries: [], reset: undefined };
  }
  if (compareRevisions(from, head) > 0) {
    return undefined;
  }
  const backlog = await readBacklog(tail, from, identity.caller);
  if (backlog.reset !== undefined) {
    const { reason } = backlog.reset;
    // A shared read may have started before this request arrived, so its head may be out of date.
    const at = laterRevision(head, backlog.reset.at);
    return { head: at, from: at, through: at, entries: [], reset: reason };
  }
  const { ring } = tail;
  const isInRing = ring?.locate(backlog.through) === "inside";
  const ringEntries = isInRing ? ring.slice(backlog.through, ring.head, SYNC_SCAN_MAX) : [];
  const through = ringEntries.at(-1)?.revision ?? backlog.through;
  return {
    // The ring buffer may have grown since the pull. All of its events are also in the log.
    head: laterRevision(head, through),
    from,
    through,
    entries: [...backlog.entries, ...ringEntries].filter((entry) => filter.admits(entry)),
    reset: undefined,
  };
}

interface Backlog {
  readonly through: Revision;
  readonly entries: readonly RingEntry[];
  readonly reset: { readonly at: Revision; readonly reason: ResetReason } | undefined;
}

/** Reads log pages from the store until it reaches the ring buffer or the page limit. */
async function readBacklog(tail: PartitionTail, from: Revision, caller: string): Promise<Backlog> {
  const entries: RingEntry[] = [];
  let through = from;
  for (let pages = 0; pages < SYNC_PAGES_MAX; pages += 1) {
    if (tail.ring?.locate(through) !== "before") {
      break;
    }
    const page = await tail.readLog(through, caller);
    if (page.verdict !== "continue") {
      return { through, entries, reset: { at: page.head, reason: page.verdict } };
    }
    entries.push(...(entriesAfter(page, through) ?? []));
    through = page.through;
  }
  return { through, entries, reset: undefined };
}

function mergePartitions(results: readonly PartitionResult[]): SyncResult {
  const ranges: EventRange[] = [];
  const events: Uint8Array[] = [];
  const heads: Revision[] = [];
  const resets = new Map<ResetReason, Revision[]>();
  // Start with the partitions that have the fewest events, so that others get their unused share.
  const smallestFirst = results.toSorted((a, b) => a.entries.length - b.entries.length);
  for (const [index, result] of smallestFirst.entries()) {
    const share = Math.floor((SYNC_EVENTS_MAX - events.length) / (smallestFirst.length - index));
    const entries = result.entries.slice(0, share);
    for (const { bytes } of entries) {
      events.push(bytes);
    }
    heads.push(result.head);
    ranges.push({ fromExclusive: result.from, through: lastCoveredRevision(result, entries) });
    if (result.reset !== undefined) {
      resets.set(result.reset, [...(resets.get(result.reset) ?? []), result.head]);
    }
  }
  return { ranges, events, heads, resets };
}

function lastCoveredRevision(result: PartitionResult, entries: readonly RingEntry[]): Revision {
  return entries.length === result.entries.length
    ? result.through
    : (entries.at(-1)?.revision ?? result.from);
}
