import type { Clock } from "../../base/clock.ts";
import { PARTITION_COUNT } from "../../session/partition.ts";
import { compareRevisions, laterRevision, type Revision } from "../../session/revision.ts";
import { StoreUnavailableError } from "../../store/store-error.ts";
import { entriesAfter } from "../log/event-frame.ts";
import type { RingEntry } from "../log/event-ring.ts";
import type { PartitionTail } from "../log/partition-tail.ts";
import {
  collectWithTimeout,
  type Heads,
  type NextPoll,
  type RevocationHub,
} from "../log/revocation-hub.ts";
import type { TenantFilter } from "../log/tenant-filter.ts";
import type { EventRange, ResetReason } from "../log/watch-codec.ts";
import { POLLS_PER_BOUND, SYNC_EVENTS_MAX } from "../log/watch-options.ts";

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
const LOG_PAGES_PER_SYNC_MAX = 4;
// A Sync scans the whole ring buffer, whatever its capacity.
const NO_EVENT_LIMIT = Number.MAX_SAFE_INTEGER;

/** A validated Sync request: the caller, its log position and its tenant filter. */
interface SyncRequest {
  readonly identity: { readonly caller: string };
  readonly position: ReadonlyMap<number, Revision>;
  readonly filter: TenantFilter;
  /** The longest time for which the client is willing to wait for the next poll, in ms. */
  readonly waitMaxMs?: number;
  /** Called if the request does wait for that poll. */
  readonly onWait?: (() => void) | undefined;
  /** True if partitions whose head equals the position are reported only in `unchanged`. */
  readonly isRenewal?: boolean;
}

interface SyncContext {
  readonly hub: Pick<RevocationHub, "tails" | "counters" | "pollHeads">;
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
  /** For a renewal, a bit for each partition whose head equals the client's position (P-127). */
  readonly unchanged: number;
  /** The advised time from this Sync to the next in ms, or 0 if there is no advice (P-40). */
  readonly nextSyncMs: number;
}

/** The value of `unchanged` if it has every partition. */
export const ALL_UNCHANGED = 2 ** PARTITION_COUNT - 1;

const NONE = [] as const;
const NO_RESETS: SyncResult["resets"] = new Map();

/** How long before a poll a Sync should arrive, in ms. It allows for late timers and the network. */
const ARRIVAL_MARGIN_MS = 20;

/** One in this many of a poll's clients is moved to an earlier poll, so that a fleet spreads out. */
const MOVED_ONE_IN = 10;

interface PartitionResult {
  readonly head: Revision;
  readonly fromExclusive: Revision;
  readonly lastRevision: Revision;
  /** The events in the range that pass the filter, before the response limit is applied. */
  readonly entries: readonly RingEntry[];
  readonly resetReason: ResetReason | undefined;
}

/**
 * Computes the response to a Sync. Rejects with `StoreUnavailableError` if no partition responds in
 * time.
 */
export async function buildSyncResult(
  { hub, clock, maxStalenessMs }: SyncContext,
  request: SyncRequest,
): Promise<SyncResult> {
  const arrivedAtMs = clock.monotonicMs();
  const poll = hub.pollHeads(Math.min(request.waitMaxMs ?? 0, maxStalenessMs / POLLS_PER_BOUND));
  const nextSyncMs = poll ? adviseNextSync(poll, arrivedAtMs, maxStalenessMs) : 0;
  if (poll !== undefined) request.onWait?.();
  const { heads, pulls }: Partial<Awaited<NextPoll["result"]>> = poll ? await poll.result : {};
  if (heads?.size === hub.tails.length && isAllUnchanged(heads, request)) {
    return {
      ranges: NONE,
      events: NONE,
      heads: NONE,
      resets: NO_RESETS,
      unchanged: ALL_UNCHANGED,
      nextSyncMs,
    };
  }
  const results = await collectWithTimeout(
    hub.tails.map(async (tail) => {
      const head = await (pulls?.[tail.partition] ?? tail.puller.freshHead());
      return await syncPartition(tail, head, request);
    }),
    { clock, timeoutMs: Math.max(0, arrivedAtMs + maxStalenessMs / 6 - clock.monotonicMs()) },
  );
  if (results.size === 0) {
    throw new StoreUnavailableError(
      "Cannot serve the Sync: no partition could be read in time",
      "no",
    );
  }
  let unchanged = 0;
  const changedResults: PartitionResult[] = [];
  // Use partition order rather than arrival order, so that the response is deterministic.
  for (const partition of hub.tails.keys()) {
    const result = results.get(partition);
    if (result === undefined) continue;
    if (result.resetReason === undefined && isUnchanged(result.head, request)) {
      unchanged |= 1 << partition;
    } else changedResults.push(result);
  }
  const result = { ...mergePartitions(changedResults), unchanged, nextSyncMs };
  for (const [reason, resetHeads] of result.resets) {
    hub.counters.resets[reason] += resetHeads.length;
  }
  return result;
}

/**
 * Returns the interval, near L/3, after which a client's next Sync arrives just before a poll. A
 * process that wakes up for each Sync spends most of its time refilling the CPU's caches.
 */
function adviseNextSync(
  { atMs, intervalMs, syncs }: NextPoll,
  nowMs: number,
  boundMs: number,
): number {
  const earlyMs = atMs - ARRIVAL_MARGIN_MS - nowMs;
  const polls = Math.round((boundMs / 3 - earlyMs) / intervalMs);
  return Math.round(earlyMs + intervalMs * (syncs % MOVED_ONE_IN === 0 ? polls - 1 : polls));
}

function isUnchanged(head: Revision, { position, isRenewal = false }: SyncRequest): boolean {
  const clientRevision = position.get(head.partition);
  return isRenewal && clientRevision !== undefined && compareRevisions(clientRevision, head) === 0;
}

function isAllUnchanged(heads: Heads, request: SyncRequest): boolean {
  for (const head of heads.values()) if (!isUnchanged(head, request)) return false;
  return true;
}

async function syncPartition(
  tail: PartitionTail,
  head: Revision,
  { identity, position, filter }: SyncRequest,
): Promise<PartitionResult | undefined> {
  const clientRevision = position.get(tail.partition);
  if (clientRevision === undefined) {
    return { head, fromExclusive: head, lastRevision: head, entries: [], resetReason: undefined };
  }
  if (compareRevisions(clientRevision, head) > 0) {
    return undefined;
  }
  const backlog = await readBacklog(tail, clientRevision, identity.caller);
  if (backlog.reset !== undefined) {
    const { reason } = backlog.reset;
    // A shared read may have started before this request arrived, so its head may be out of date.
    const resetHead = laterRevision(head, backlog.reset.head);
    return {
      head: resetHead,
      fromExclusive: resetHead,
      lastRevision: resetHead,
      entries: [],
      resetReason: reason,
    };
  }
  const { ring } = tail;
  const isInRing = ring?.locate(backlog.lastRevision) === "inside";
  const ringEntries = isInRing ? ring.slice(backlog.lastRevision, ring.head, NO_EVENT_LIMIT) : [];
  const lastRevision = ringEntries.at(-1)?.revision ?? backlog.lastRevision;
  return {
    // The ring buffer may have grown since the pull. All of its events are also in the log.
    head: laterRevision(head, lastRevision),
    fromExclusive: clientRevision,
    lastRevision,
    entries: [...backlog.entries, ...ringEntries].filter((entry) => filter.admits(entry)),
    resetReason: undefined,
  };
}

interface Backlog {
  readonly lastRevision: Revision;
  readonly entries: readonly RingEntry[];
  readonly reset: { readonly head: Revision; readonly reason: ResetReason } | undefined;
}

/** Reads log pages from the store until it reaches the ring buffer or the page limit. */
async function readBacklog(tail: PartitionTail, from: Revision, caller: string): Promise<Backlog> {
  const entries: RingEntry[] = [];
  let lastRevision = from;
  for (let pagesRead = 0; pagesRead < LOG_PAGES_PER_SYNC_MAX; pagesRead += 1) {
    if (tail.ring?.locate(lastRevision) !== "before") {
      break;
    }
    const page = await tail.reader.read(lastRevision, caller);
    if (page.verdict !== "continue") {
      return { lastRevision, entries, reset: { head: page.head, reason: page.verdict } };
    }
    entries.push(...(entriesAfter(page, lastRevision) ?? []));
    lastRevision = page.through;
  }
  return { lastRevision, entries, reset: undefined };
}

function mergePartitions(
  results: readonly PartitionResult[],
): Omit<SyncResult, "unchanged" | "nextSyncMs"> {
  const ranges: EventRange[] = [];
  const events: Uint8Array[] = [];
  const heads: Revision[] = [];
  const resets = new Map<ResetReason, Revision[]>();
  // Start with the partitions that have the fewest events, so that others get their unused share.
  const resultsBySize = results.toSorted((a, b) => a.entries.length - b.entries.length);
  for (const [index, result] of resultsBySize.entries()) {
    const eventQuota = Math.floor(
      (SYNC_EVENTS_MAX - events.length) / (resultsBySize.length - index),
    );
    const entries = result.entries.slice(0, eventQuota);
    for (const { bytes } of entries) {
      events.push(bytes);
    }
    heads.push(result.head);
    ranges.push({
      fromExclusive: result.fromExclusive,
      through: lastCoveredRevision(result, entries),
    });
    if (result.resetReason !== undefined) {
      resets.set(result.resetReason, [...(resets.get(result.resetReason) ?? []), result.head]);
    }
  }
  return { ranges, events, heads, resets };
}

function lastCoveredRevision(result: PartitionResult, entries: readonly RingEntry[]): Revision {
  return entries.length === result.entries.length
    ? result.lastRevision
    : (entries.at(-1)?.revision ?? result.fromExclusive);
}
